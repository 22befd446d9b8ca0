package io.github.stilelock;

import static java.util.Objects.requireNonNull;

import io.github.stilelock.internal.driver.Dialer;
import io.github.stilelock.internal.driver.Log;
import io.github.stilelock.internal.driver.Plaintext;
import io.github.stilelock.internal.machine.Settings;
import io.github.stilelock.internal.machine.Wire;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.NoSuchAlgorithmException;
import java.security.cert.Certificate;
import java.time.Duration;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import org.jspecify.annotations.Nullable;

/** The settings of a client. {@link Stile#builder} creates it. It is not thread-safe. */
public final class StileBuilder {
  /** Null until a client of this process has the default name. */
  private static volatile @Nullable String usedDefaultName;

  final Servers servers;
  private @Nullable String name;
  private @Nullable Duration connectTimeout;
  private boolean onlyListed;
  private boolean plaintext;
  private boolean fastRelease;
  private long maxHoldMillis = Wire.NO_LIMIT;
  private long freeAfterExitMillis = Settings.OFF;
  private @Nullable Duration retryFor;
  @Nullable Function<Log, String> secret;
  private boolean hasDefaultTls;
  private @Nullable Supplier<SSLContext> tls;
  private @Nullable Function<Log, TrustManager[]> trust;
  private @Nullable Function<Log, KeyManager[]> identity;
  private @Nullable Consumer<StileEvent> onEvent;
  private System.@Nullable Logger logger;
  private List<String> warnings = List.of();

  StileBuilder(Servers servers) {
    this.servers = servers;
    this.secret = servers.secret();
  }

  /**
   * Sets the client's name in the servers' logs and listings: 1 to 64 bytes without spaces. The
   * default is {@code program@host:pid}, where the program is the jar or the main class.
   */
  public StileBuilder name(String name) {
    if (Url.hasScheme(requireNonNull(name, "name"))) {
      throw new IllegalArgumentException(
          "invalid name: it is a URL, whose secret the servers would log; give the URL as addresses");
    }
    this.name = Wire.name(name);
    return this;
  }

  /**
   * Sets the secret that the servers ask for. Beyond loopback, it needs TLS or {@link #plaintext}.
   */
  public StileBuilder secret(String secret) {
    Wire.secret(secret);
    return secret(() -> secret);
  }

  /**
   * Gets the secret for each new connection from a thread-safe supplier, so that it can change. The
   * supplier may take 30 seconds; connections that are opened together share one call.
   */
  public StileBuilder secret(Supplier<String> secret) {
    requireNonNull(secret, "secret");
    this.secret = log -> Wire.secret(secret.get());
    return this;
  }

  /**
   * Reads the secret for each new connection from a file like that of the servers: one or two
   * lines, of which the client sends the first. Blank lines, and blanks around a secret, are
   * ignored.
   *
   * @throws UncheckedIOException if the file cannot be read now
   * @throws IllegalArgumentException if the servers would refuse the file, or it exceeds 64 KiB
   */
  public StileBuilder secretFile(Path file) {
    SecretFile.read(file);
    this.secret = log -> SecretFile.read(file);
    return this;
  }

  void reloadedSecret(Path file) {
    secret = new Reloaded<>(() -> SecretFile.read(file), file);
  }

  /**
   * Sets whether to send the secret without TLS also beyond loopback, on a trusted network.
   * Otherwise the client skips such an address, and logs that. It does not turn TLS off. The
   * default is false (SPEC.md 13.35).
   */
  public StileBuilder plaintext(boolean plaintext) {
    this.plaintext = plaintext;
    return this;
  }

  /** Uses TLS with the CAs of the URL, or else with the JVM's default trust store and key store. */
  public StileBuilder tls() {
    defaultContext(); // A broken default fails here, and not at each dial.
    hasDefaultTls = true;
    tls = null;
    trust = null;
    identity = null;
    return this;
  }

  private static SSLContext defaultContext() {
    try {
      return SSLContext.getDefault();
    } catch (NoSuchAlgorithmException e) {
      throw new IllegalStateException("cannot load the default SSLContext", e);
    }
  }

  /**
   * Uses TLS, and trusts only the certificate authorities in a PEM file.
   *
   * @throws IllegalArgumentException if the file cannot be read or has no certificate
   */
  public StileBuilder tls(Path authorities) {
    TrustManager[] managers = Pem.authorities(authorities);
    trust = log -> managers;
    tls = null;
    return this;
  }

  void reloadedAuthorities(Path file) {
    trust = new Reloaded<>(() -> Pem.authorities(file), file);
    tls = null;
  }

  /**
   * Uses TLS with a client certificate from PEM files. They are read again for each connection, and
   * while they are invalid the previous certificate stays in force. The key is not encrypted, and
   * is in PKCS #8, PKCS #1 or SEC 1.
   *
   * <p>The client trusts the authorities of {@link #tls(Path)}, or else those of the URL or of the
   * JVM. This call and the other forms of {@code tls} replace each other.
   *
   * @throws IllegalArgumentException if the files cannot be read now, or are no pair
   */
  public StileBuilder tlsCertificate(Path certificate, Path key) {
    identity = new Reloaded<>(() -> Pem.identity(certificate, key), certificate, key);
    tls = null;
    return this;
  }

  /**
   * Like {@link #tlsCertificate(Path, Path)}, with key managers that a thread-safe supplier gives
   * for each new connection.
   */
  public StileBuilder tlsCertificate(Supplier<KeyManager[]> managers) {
    requireNonNull(managers, "managers");
    identity = _ -> managers.get();
    tls = null;
    return this;
  }

  /**
   * Uses TLS with this context, which may have a client certificate. It replaces the CAs of a URL.
   * Host names are verified.
   */
  public StileBuilder tls(SSLContext context) {
    requireNonNull(context, "context");
    return tls(() -> context);
  }

  /**
   * Gets the context for each new connection from a thread-safe supplier, so that certificates can
   * change.
   */
  public StileBuilder tls(Supplier<SSLContext> context) {
    this.tls = requireNonNull(context, "context");
    trust = null;
    identity = null;
    return this;
  }

  /**
   * Sets how long an acquire keeps trying, within its wait, while no server is active or reachable.
   * By default it tries for 10 seconds while any server answers, as in a failover. If none can be
   * reached, a call that queues tries until 10 seconds after the client has lost its last
   * connection, and any other call fails at once (SPEC.md 13.7).
   */
  public StileBuilder retryFor(Duration duration) {
    this.retryFor = Duration.ofMillis(Wire.millis("retryFor", duration));
    return this;
  }

  /**
   * Sets how long TCP, TLS and the hello may take at one IP address. The default is one second. A
   * dial in the background has at least 3 seconds for its last IP address. The name lookup and the
   * suppliers of secret and TLS context have 30 seconds each (SPEC.md 13.2).
   *
   * <p>A JVM that has just started needs about a second of CPU time for a TLS handshake. So unless
   * you set a timeout, the client's own steps of a handshake may take 10 seconds each, until one
   * handshake has succeeded.
   */
  public StileBuilder connectTimeout(Duration timeout) {
    this.connectTimeout = Duration.ofMillis(Wire.positiveMillis("connectTimeout", timeout));
    return this;
  }

  /**
   * Sets whether to refuse redirects to addresses that the client was not given. The default is
   * false.
   */
  public StileBuilder onlyListed(boolean onlyListed) {
    this.onlyListed = onlyListed;
    return this;
  }

  /**
   * Sets whether the end of a block waits only until its release is written, and not for the
   * answer. A lock then costs one round trip instead of two. The default is false.
   *
   * <p>This concerns {@link StileLock#close}, {@link LockGroup#close}, and every call that runs
   * work under a lock, except {@code lead} and {@code runOnce}. They still wait if less than a
   * second of the lease is left, if the grant or the last renewal is more than a second old, or if
   * a connection was lost, silent or redirected since the grant (SPEC.md 13.24). The released lock
   * never refuses this client's next acquire, which may wait up to 5 seconds longer for that in a
   * failover.
   *
   * <p>It has a price. If only the answer tells that the lock was lost, that is logged and given to
   * the {@linkplain #onEvent hook}, not thrown. And another client that tries the key straight
   * after the block may find it still held. Close the client before the program exits, so that a
   * release can follow a redirect.
   */
  public StileBuilder fastRelease(boolean fastRelease) {
    this.fastRelease = fastRelease;
    return this;
  }

  /**
   * Sets the default for {@link LockOptions#withMaxHold}. It does not apply to {@link Stile#lead}.
   * By default there is no limit.
   */
  public StileBuilder maxHold(Duration limit) {
    this.maxHoldMillis = Wire.positiveMillis("maxHold", limit);
    return this;
  }

  /**
   * Has the servers free this client's keys so long after its process has ended, instead of at the
   * end of their leases. The delay may be zero. The option is off by default.
   *
   * <p>The client keeps one more idle connection to each server (SPEC.md 13.29). Behind a proxy or
   * NAT, or with servers that lack the profile {@code exit}, it logs a warning and the lease
   * decides. The lease also decides after {@link StileLock#detach} and {@link
   * StileLock#releaseAfter}. The option still applies after {@link Stile#close}.
   *
   * <p><b>Work can outlive the process</b>, such as a child process or a running SQL statement. A
   * transparent proxy that keeps the client's address and port can also make a living process look
   * dead. Choose a delay that covers such work, and check the fencing token.
   */
  public StileBuilder freeAfterExit(Duration delay) {
    this.freeAfterExitMillis = Wire.millis("freeAfterExit", delay);
    return this;
  }

  /**
   * Sets the logger for background events. The default is the logger {@code io.github.stilelock}. A
   * logger that blocks or throws delays neither a renewal nor the notice of a loss.
   */
  public StileBuilder logger(System.Logger logger) {
    this.logger = requireNonNull(logger, "logger");
    return this;
  }

  /**
   * Sets the hook for metrics and traces, which gets waits, holds, losses and reconnects. It must
   * be thread-safe and quick. Its exceptions are logged.
   *
   * <p>A wait, and a hold that its holder ends, are reported on the calling thread, so that a span
   * finds its parent. The wait of {@link Stile#acquireAsync} and all other events are reported on
   * threads of the client.
   */
  public StileBuilder onEvent(Consumer<StileEvent> hook) {
    this.onEvent = requireNonNull(hook, "hook");
    return this;
  }

  /** The logger is not known before. */
  void warnAtConnect(List<String> warnings) {
    this.warnings = warnings;
  }

  /** Creates the client, as {@link Stile#connect} does. */
  public Stile connect() {
    var settings =
        new Settings(
            servers.addresses(),
            name != null ? name : defaultName(),
            onlyListed,
            retryFor,
            connectTimeout,
            maxHoldMillis,
            freeAfterExitMillis,
            StileBuilder::isDefaultName);
    var target = logger != null ? logger : System.getLogger(Stile.class.getPackageName());
    warnings.forEach(new Log(target)::warn);
    var secrets = secret; // The builder may change afterwards.
    var contexts = contexts();
    boolean hasRule = !plaintext;
    Function<Log, Dialer> dialer =
        log ->
            new Dialer(
                secrets == null ? null : () -> secrets.apply(log),
                contexts.apply(log),
                hasRule ? new Plaintext(log) : null);
    return new Stile(new Setup(settings, dialer, target, onEvent, fastRelease));
  }

  private static String defaultName() {
    usedDefaultName = DefaultName.VALUE;
    return DefaultName.VALUE;
  }

  /** Runs on the I/O thread, which must not wait for a name server to find the host's name. */
  private static boolean isDefaultName(String name) {
    return name.equals(usedDefaultName);
  }

  boolean usesTls() {
    boolean hasOption = hasDefaultTls || tls != null || trust != null || identity != null;
    return hasOption || servers.tls();
  }

  /** The function gives null for the CAs of the JVM. */
  Function<Log, TrustManager @Nullable []> trustManagers() {
    if (trust != null) {
      return trust;
    }
    return log -> {
      List<Certificate> authorities = servers.authorities().apply(log);
      return authorities.isEmpty() ? null : Pem.trusting(authorities);
    };
  }

  private Function<Log, @Nullable Supplier<SSLContext>> contexts() {
    if (tls != null || !usesTls()) {
      var given = tls;
      return log -> given;
    }
    var authorities = trustManagers();
    var keys = identity;
    return log -> () -> context(keys == null ? null : keys.apply(log), authorities.apply(log));
  }

  private static SSLContext context(KeyManager @Nullable [] keys, TrustManager @Nullable [] trust) {
    if (keys == null && trust == null) {
      return defaultContext();
    }
    try {
      SSLContext context = SSLContext.getInstance("TLS");
      context.init(keys, trust, null);
      return context;
    } catch (GeneralSecurityException e) {
      throw new IllegalStateException("cannot create an SSLContext: " + e, e);
    }
  }
}
