package io.github.stilelock.spring;

import java.io.File;
import java.time.Duration;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;

/**
 * The properties under {@code stile}. An unknown one is an error.
 *
 * @param addresses Host of each server, with a port unless it is 5625, or the URL of the cluster.
 *     Required without STILE_URL, STILE_URL_FILE or STILE_ADDRS.
 * @param name Name of this client in the servers' logs.
 * @param secret Secret that the servers ask for.
 * @param secretFile File with the secret, which is read for each new connection.
 * @param tls Whether to use TLS, with STILE_TLS_CA, the URL's CA or the JVM's default trust store.
 * @param sslBundle Name of an SSL bundle. Turns TLS on.
 * @param retryFor How long an acquire keeps trying while no server is available.
 * @param onlyListed Whether to refuse redirects to other addresses.
 * @param registry Settings of the LockRegistry.
 * @param connectTimeout How long TCP, TLS and the hello may take at one IP address.
 * @param enabled Whether to provide the client and the registries.
 * @param fastRelease Whether the end of a block does not wait for the answer to its release.
 * @param maxHold Time after which a held lock counts as lost, and is no longer renewed.
 * @param freeAfterExit Time after the end of this process at which the servers free its keys.
 * @param plaintext Whether to send the secret without TLS also beyond loopback.
 */
@ConfigurationProperties(prefix = "stile", ignoreUnknownFields = false)
public record StileProperties(
    @DefaultValue List<String> addresses,
    @Nullable String name,
    @Nullable String secret,
    @Nullable File secretFile,
    boolean tls,
    @Nullable String sslBundle,
    @Nullable Duration retryFor,
    boolean onlyListed,
    @DefaultValue Registry registry,
    @Nullable Duration connectTimeout,
    @DefaultValue("true") boolean enabled,
    boolean fastRelease,
    @Nullable Duration maxHold,
    @Nullable Duration freeAfterExit,
    boolean plaintext) {
  /** Checks the properties. */
  public StileProperties {
    if (secret != null && secretFile != null) {
      throw new IllegalArgumentException("set only one of stile.secret and stile.secret-file");
    }
    if (sslBundle != null && sslBundle.contains("://")) {
      throw new IllegalArgumentException("stile.ssl-bundle is a URL: move it to stile.addresses");
    }
  }

  /** Returns a description without the secret. */
  @Override
  public String toString() {
    boolean isUrl = addresses.stream().anyMatch(HiddenValues::mayBeUrl);
    return "StileProperties" + (isUrl ? "[URL]" : addresses);
  }

  /**
   * The properties under {@code stile.registry}.
   *
   * @param keyPrefix Beginning of all keys of the registry.
   * @param lease Time after which the server frees a lock if this program dies.
   */
  public record Registry(@DefaultValue("") String keyPrefix, @Nullable Duration lease) {}
}
