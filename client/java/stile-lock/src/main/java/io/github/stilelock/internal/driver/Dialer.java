package io.github.stilelock.internal.driver;

import io.github.stilelock.internal.machine.Address;
import io.github.stilelock.internal.machine.Handshake;
import io.github.stilelock.internal.machine.Node;
import io.github.stilelock.internal.machine.Target;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.channels.SocketChannel;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.concurrent.Callable;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import org.jspecify.annotations.Nullable;

/** The blocking steps before a hello: secret, DNS, TCP and TLS. An interrupt ends them. */
public final class Dialer {
  private static final int PREPARE_SECONDS = 30;

  private final @Nullable Supplier<String> secret;
  private final @Nullable Supplier<SSLContext> tls;
  private final @Nullable Plaintext rule;

  /** The latest run of each step that dials share, by its description. */
  private final Map<String, Future<?>> steps = new ConcurrentHashMap<>();

  /** The keys are weak, because an address from a redirect is removed: SPEC.md 13.8. */
  private final Map<Address, InetAddress> lastConnected =
      Collections.synchronizedMap(new WeakHashMap<>());

  /**
   * The secret is supplied as its bytes, or as "". Without a rule, it may cross a network in clear
   * text.
   */
  public Dialer(
      @Nullable Supplier<String> secret,
      @Nullable Supplier<SSLContext> tls,
      @Nullable Plaintext rule) {
    this.rule = rule;
    this.secret = secret;
    this.tls = tls;
  }

  Target prepare(Node node, ExecutorService workers)
      throws IOException, ExecutionException, InterruptedException {
    // Without TLS, only addresses that the user gave receive the secret: SPEC.md 13.9.
    boolean sendsSecret = secret != null && (node.listed || tls != null);
    String bytes = sendsSecret ? share("getting the secret", secret::get, workers) : "";
    SSLContext context = tls == null ? null : share("getting the SSLContext", tls::get, workers);
    String host = node.address.host;
    InetAddress[] found =
        node.address.isLiteral()
            ? InetAddress.getAllByName(host)
            : share("looking up " + host, () -> InetAddress.getAllByName(host), workers);
    List<InetAddress> all = List.of(found);
    boolean isExposed = !bytes.isEmpty() && context == null;
    var ips = new ArrayList<>(isExposed && rule != null ? rule.allowed(node.address, all) : all);
    if (node.prefersLastIp) {
      Collections.rotate(ips, -Math.max(0, ips.indexOf(lastConnected.get(node.address))));
    }
    return new Target(ips, bytes, context);
  }

  @SuppressWarnings("unchecked") // Each description has one type.
  <T> T share(String what, Callable<T> step, ExecutorService workers)
      throws IOException, ExecutionException, InterruptedException {
    steps.values().removeIf(Future::isDone); // Redirects can name ever new hosts.
    Future<?> run =
        steps.compute(
            what, (key, last) -> last == null || last.isDone() ? workers.submit(step) : last);
    try {
      return (T) run.get(PREPARE_SECONDS, TimeUnit.SECONDS);
    } catch (TimeoutException | CancellationException e) {
      run.cancel(true);
      throw new IOException(what + " took more than " + PREPARE_SECONDS + " seconds", e);
    }
  }

  Transport open(Address address, Target target, boolean lifeline, Consumer<Handshake> progress)
      throws IOException {
    SocketChannel channel = SocketChannel.open();
    try {
      channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
      if (lifeline) {
        channel.setOption(StandardSocketOptions.SO_LINGER, 0);
        channel.bind(null); // Keeps a proxy on this machine from getting the same port.
      }
      channel.connect(new InetSocketAddress(target.ips().get(0), address.port));
      lastConnected.put(address, target.ips().get(0));
      if (target.tls() == null) {
        return new Transport(channel);
      }
      progress.accept(Handshake.BEGUN);
      var transport = new TlsTransport(channel, target.tls(), address);
      try {
        transport.handshake(progress);
      } catch (IOException e) {
        throw new SSLException("TLS handshake failed: " + e.getMessage(), e);
      }
      return transport;
    } catch (IOException | RuntimeException e) {
      channel.close();
      throw e;
    }
  }

  void close() {
    steps.values().forEach(run -> run.cancel(true));
  }
}
