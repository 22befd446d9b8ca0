package io.github.stilelock.internal.machine;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;

/** The endpoints, and the order in which calls use them: SPEC.md 13.1, 13.4 and 13.5. */
public final class Pool {
  /** How long after the loss of its last connection a client expects the servers back. */
  private static final long RESTART_FOR = 10 * Timers.SECOND;

  public final List<Endpoint> endpoints = new ArrayList<>();

  /** How many dials have ended. A call compares it to tell fresh failures from old ones. */
  long dialsEnded;

  /** Whether a TLS handshake has succeeded, so that the JVM has loaded the code for the next. */
  boolean hasShakenHands;

  final Astray astray;
  final Redirect redirect;
  private int cursor;

  Pool(Machine machine, long now) {
    var addresses = new LinkedHashSet<>(machine.settings.addresses());
    for (Address address : addresses) {
      var node = new Node(machine, address, true);
      endpoints.add(node.add(false));
      if (addresses.size() == 1) {
        endpoints.add(node.add(false)); // A call needs somewhere to go when one connection ends.
      }
    }
    endpoints.forEach(endpoint -> endpoint.connect(now));
    astray = new Astray(machine.timers, endpoints);
    redirect = new Redirect(machine, endpoints);
  }

  /** Returns the usable connections from the cursor on, spares last. */
  List<Conn> usable() {
    var usable = new ArrayList<Conn>(endpoints.size());
    int firstSpare = 0;
    for (int i = 0; i < endpoints.size(); i++) {
      Endpoint endpoint = endpoints.get((cursor + i) % endpoints.size());
      Conn connection = endpoint.usable();
      if (connection != null) {
        usable.add(endpoint.isSpare() ? usable.size() : firstSpare++, connection);
      }
    }
    return usable;
  }

  /** Whether calls use this connection. A spare serves when no other is live: SPEC.md 13.5. */
  boolean serves(Conn connection) {
    return connection.isUsable()
        && (!connection.endpoint.isSpare()
            || usable().stream().allMatch(c -> c.endpoint.isSpare()));
  }

  /**
   * Whether the client has just lost its last connection, and no server has refused its secret
   * since: SPEC.md 13.7.
   */
  boolean mayBeRestarting(long now) {
    boolean isRecent =
        endpoints.stream().anyMatch(e -> e.lostAt() >= 0 && now < e.lostAt() + RESTART_FOR);
    return isRecent && endpoints.stream().noneMatch(e -> e.live() != null || e.isUnauthorized());
  }

  /** Whether the last dial of every address has failed. */
  boolean isUnreachable() {
    return endpoints.stream().allMatch(Endpoint::hasFailed);
  }

  /** Whether every address is refused, because the secret needs TLS: SPEC.md 13.35. */
  public boolean needsTls() {
    for (Endpoint endpoint : endpoints) {
      if (!endpoint.needsTls()) {
        return false;
      }
    }
    return true;
  }

  public boolean isConnected() {
    for (Endpoint endpoint : endpoints) {
      if (endpoint.usable() != null) {
        return true;
      }
    }
    return false;
  }

  /** Whether a server is connected, or every address was dialled once. */
  boolean hasStarted() {
    for (Endpoint endpoint : endpoints) {
      if (!endpoint.wasDialledSince(0)) {
        return !usable().isEmpty();
      }
    }
    return true;
  }

  void advancePast(Endpoint endpoint) {
    cursor = (endpoints.indexOf(endpoint) + 1) % endpoints.size();
  }

  void demandAll(long now) {
    for (Endpoint endpoint : endpoints) {
      endpoint.demand(now);
    }
  }

  void remove(Endpoint endpoint) {
    if (cursor > endpoints.indexOf(endpoint)) {
      cursor--;
    }
    endpoints.remove(endpoint);
  }

  /** Lists each address with what a call saw there, or else with its status. */
  String describe(Map<Address, String> seen) {
    var reasons = new LinkedHashMap<Address, String>();
    for (Endpoint endpoint : endpoints) {
      reasons.put(endpoint.address, endpoint.status());
    }
    reasons.putAll(seen);
    redirect.explain(reasons);
    var text = new StringJoiner("; ", "(", ")");
    reasons.forEach((address, reason) -> text.add(address + ": " + reason));
    return text.toString();
  }
}
