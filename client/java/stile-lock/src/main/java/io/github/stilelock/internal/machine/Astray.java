package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.SECOND;

import java.util.List;
import java.util.Objects;
import java.util.stream.Stream;

/**
 * Connections whose address has come to mean another node, as after a stale lookup: SPEC.md 13.9.
 * Redirects to such an address lead to the wrong node until the client dials it again.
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

  /** Marks the connections to a redirect's address that don't lead to the node which it names. */
  void mark(Conn sender, Address to, long now) {
    if (live().anyMatch(other -> !other.equals(sender) && to.equals(other.node))) {
      return; // The client has reached that node already.
    }
    for (Conn connection : live().toList()) {
      boolean isOld = now >= connection.openedAt + Endpoint.RECONNECT_EVERY;
      if (!isOld || !connection.endpoint.address.equals(to)) {
        continue;
      }
      boolean isAnotherNode = connection.node != null && !connection.node.equals(to);
      if (connection.equals(sender) || isAnotherNode) {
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
