package io.github.stilelock.internal;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.channels.SocketChannel;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import org.jspecify.annotations.Nullable;

/** The blocking steps before a hello: secret, DNS, TCP and TLS. An interrupt ends them. */
public final class Dialer {
  /** How long an IP address may take if the host has more to try. */
  private static final int FALLBACK_MILLIS = 300;

  private final @Nullable Supplier<String> secret;
  private final @Nullable Supplier<SSLContext> tls;

  public Dialer(@Nullable Supplier<String> secret, @Nullable Supplier<SSLContext> tls) {
    this.secret = secret;
    this.tls = tls;
  }

  /** Without TLS, only addresses that the user gave receive the secret: SPEC.md 13.9. */
  String secretFor(Endpoint endpoint) {
    return secret != null && (endpoint.listed || tls != null) ? Wire.secret(secret.get()) : "";
  }

  Transport open(Address address) throws IOException {
    InetAddress[] candidates = InetAddress.getAllByName(address.host);
    int last = candidates.length - 1;
    for (int i = 0; i < last; i++) {
      try {
        return open(address, candidates[i], FALLBACK_MILLIS);
      } catch (SSLException e) {
        throw e;
      } catch (IOException ignored) {
        // The last candidate reports its failure.
      }
    }
    return open(address, candidates[last], 0);
  }

  private Transport open(Address address, InetAddress ip, int timeoutMillis) throws IOException {
    SocketChannel channel = SocketChannel.open();
    try {
      channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
      channel.socket().connect(new InetSocketAddress(ip, address.port), timeoutMillis);
      if (tls == null) {
        return new Transport(channel);
      }
      var transport = new TlsTransport(channel, tls.get(), address);
      try {
        transport.handshake();
      } catch (IOException e) {
        throw new SSLException("TLS handshake failed: " + e.getMessage(), e);
      }
      return transport;
    } catch (IOException | RuntimeException e) {
      channel.close();
      throw e;
    }
  }
}
