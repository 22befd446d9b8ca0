package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.SECOND;

import java.util.List;
import java.util.Objects;
import java.util.stream.Stream;

/**
 * Connections that stay at a standby, although a new one to the same address may reach the active
 * node: SPEC.md 13.9. That happens behind a load balancer, and after a stale lookup.
 */
final class Astray {
  /** How long the evidence of one redirect counts. */
  private static final long ASTRAY_FOR = 3 * SECOND;

  private final List<Endpoint> endpoints;

  /** A reset moves other calls on, and these must come after the one that asked. */
  private final Timers.Timer redial;

  /** The list is that of the {@link Pool}. */
  Astray(Timers timers, List<Endpoint> endpoints) {
    this.endpoints = endpoints;
    this.redial = timers.create(this::onRedial);
  }

  /** Returns the live connections, further ones too. */
  private Stream<Conn> live() {
    return endpoints.stream()
        .map(endpoint -> endpoint.node)
        .distinct()
        .flatMap(node -> node.endpoints.stream())
        .map(Endpoint::live)
        .filter(Objects::nonNull);
  }

  /** Marks the indirect connections that a redirect has come over, or whose address it names. */
  void mark(Conn sender, Address to, long now) {
    if (live().anyMatch(other -> !other.equals(sender) && to.equals(other.node))) {
      return; // The client has reached that node already.
    }
    for (Conn connection : live().toList()) {
      Address address = connection.endpoint.address;
      boolean isOld = now >= connection.openedAt + Endpoint.RECONNECT_EVERY;
      boolean isSender = connection.equals(sender);
      boolean isNamed = address.equals(to);
      boolean isAnotherNode = connection.node != null && !connection.node.equals(address);
      boolean isIndirect = isAnotherNode || (isSender && isNamed);
      if (isOld && isIndirect && (isSender || isNamed)) {
        connection.astrayUntil = now + ASTRAY_FOR;
      }
    }
  }

  /** Notes that no live connection has served a call. */
  void askedInVain(long now) {
    if (live().anyMatch(connection -> now < connection.astrayUntil)) {
      redial.set(now);
    }
  }

  private void onRedial(long now) {
    for (Conn connection : live().filter(each -> now < each.astrayUntil).toList()) {
      connection.endpoint.forgetIp();
      connection.fail("reset, because the address has led to another node", now);
      if (!connection.endpoint.further) {
        connection.endpoint.demand(now);
      }
    }
  }
}
