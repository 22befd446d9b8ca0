package io.github.stilelock.internal;

import java.net.InetAddress;
import java.util.List;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/**
 * What a dial has found out before it connects: SPEC.md 13.2.
 *
 * @param ips the IP addresses that have not had their turn yet, at least one
 * @param secret the bytes of the secret, or ""
 */
record Route(List<InetAddress> ips, String secret, @Nullable SSLContext tls) {
  boolean isLast() {
    return ips.size() == 1;
  }

  Route rest() {
    return new Route(ips.subList(1, ips.size()), secret, tls);
  }

  @Override
  public String toString() {
    return ips.get(0).getHostAddress();
  }
}
