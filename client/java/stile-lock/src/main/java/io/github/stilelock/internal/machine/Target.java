package io.github.stilelock.internal.machine;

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
public record Target(List<InetAddress> ips, String secret, @Nullable SSLContext tls) {
  public boolean isLast() {
    return ips.size() == 1;
  }

  public Target rest() {
    return new Target(ips.subList(1, ips.size()), secret, tls);
  }

  @Override
  public String toString() {
    return ips.get(0).getHostAddress();
  }
}
