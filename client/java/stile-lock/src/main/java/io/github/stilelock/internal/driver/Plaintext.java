package io.github.stilelock.internal.driver;

import io.github.stilelock.internal.machine.Address;
import io.github.stilelock.internal.machine.Endpoint;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.InetAddress;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Keeps a secret on this machine unless the connection has TLS: SPEC.md 13.35. A client with the
 * option {@code plaintext} has no such rule.
 */
public final class Plaintext {
  private final Log log;

  /** Addresses that the user has given. */
  private final Set<Address> warnedOf = ConcurrentHashMap.newKeySet();

  public Plaintext(Log log) {
    this.log = log;
  }

  /** Returns the IP addresses that may get the secret in clear text. It throws if there is none. */
  List<InetAddress> allowed(Address address, List<InetAddress> ips) throws IOException {
    List<InetAddress> local =
        ips.stream().map(Plaintext::toConnect).filter(InetAddress::isLoopbackAddress).toList();
    if (local.size() < ips.size()) {
      warnOnce(address);
    }
    if (local.isEmpty()) {
      throw new IOException(Endpoint.NEEDS_TLS);
    }
    return local;
  }

  private void warnOnce(Address address) {
    boolean isNew = warnedOf.add(address);
    if (isNew) {
      String warning = address + ": an address beyond loopback is skipped: " + Endpoint.NEEDS_TLS;
      log.add(Level.WARNING, warning, null);
    }
  }

  /** For the unspecified address, Java would connect to wherever the machine's name leads. */
  private static InetAddress toConnect(InetAddress ip) {
    return ip.isAnyLocalAddress() ? InetAddress.getLoopbackAddress() : ip;
  }
}
