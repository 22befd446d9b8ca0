package io.github.stilelock.internal.machine;

import static java.util.Objects.requireNonNull;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import org.jspecify.annotations.Nullable;

/** The endpoints, and the order in which calls use them: SPEC.md 13.1, 13.4, 13.8 and 13.9. */
public final class Pool {
  private static final int MAX_UNLISTED = 16;
  private static final String FORWARD_ADVICE =
      "If clients can't reach each node directly, connect them to stiled --listen-forward";

  private record Redirect(Address sender, Address to, @Nullable String objection) {}

  private @Nullable Redirect lastRedirect;

  public final List<Endpoint> endpoints = new ArrayList<>();

  /** How many dials have ended. A call compares it to tell fresh failures from old ones. */
  long dialsEnded;

  private final Machine machine;
  private final int maxEndpoints;
  private int cursor;

  Pool(Machine machine, long now) {
    this.machine = machine;
    var addresses = new LinkedHashSet<>(machine.settings.addresses());
    for (Address address : addresses) {
      var node = new Node(machine, address, true);
      endpoints.add(node.add(false));
      if (addresses.size() == 1) {
        endpoints.add(node.add(false)); // A call needs somewhere to go when one connection ends.
      }
    }
    endpoints.forEach(endpoint -> endpoint.connect(now));
    maxEndpoints = endpoints.size() + MAX_UNLISTED;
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

  /** Returns the endpoint that a redirect names, or null if the client refuses to follow it. */
  @Nullable Endpoint follow(Conn from, Answer redirect, long now) {
    from.endpoint.demote(now);
    Address address = requireNonNull(Address.fromWire(redirect.value()));
    Endpoint target = find(address);
    String objection = objection(from, address, target != null);
    lastRedirect = new Redirect(from.endpoint.address, address, objection);
    if (objection != null) {
      from.endpoint.node.warn("redirect to " + address + " refused: " + objection);
      return null;
    }
    if (target == null) {
      target = new Node(machine, address, false).add(false);
      endpoints.add(target);
    }
    for (Endpoint endpoint : endpoints) {
      if (endpoint.address.equals(address)) {
        endpoint.promote();
      }
    }
    target.demand(now);
    return target;
  }

  private @Nullable Endpoint find(Address address) {
    Endpoint found = null;
    for (Endpoint endpoint : endpoints) {
      if (endpoint.address.equals(address) && (found == null || found.usable() == null)) {
        found = endpoint;
      }
    }
    return found;
  }

  private @Nullable String objection(Conn from, Address to, boolean known) {
    if (to.isUnspecified()) {
      return to.port == 0 ? "the address is invalid" : "it is the unspecified address";
    }
    if (to.equals(from.endpoint.address) || to.equals(from.peer())) {
      return "it leads back to the server that sent it";
    }
    if (to.isLoopback() && !from.peer().isLoopback()) {
      return "it is a loopback address of another machine";
    }
    if (!known && machine.settings.onlyListed()) {
      return "it is not among the addresses that the client was given";
    }
    if (!known && endpoints.size() >= maxEndpoints) {
      return MAX_UNLISTED + " addresses that the client was not given are in use already";
    }
    return null;
  }

  /** Says why a redirect that was followed leads to no server, in the words of SPEC.md 13.9. */
  private @Nullable String whyUnusable(Address to) {
    Endpoint target = find(to);
    if (target != null && target.live() != null) {
      return null;
    }
    if (target != null && target.needsWithheldSecret()) {
      return "without TLS, the secret is sent only to addresses that the client was given";
    }
    return "there is no connection to that address";
  }

  /** Lists each address with what a call saw there, or else with its status. */
  String describe(Map<Address, String> seen) {
    var reasons = new LinkedHashMap<Address, String>();
    for (Endpoint endpoint : endpoints) {
      reasons.put(endpoint.address, endpoint.status());
    }
    reasons.putAll(seen);
    Redirect last = lastRedirect;
    if (last != null && reasons.getOrDefault(last.sender(), "").startsWith("redirects")) {
      String why = last.objection() != null ? last.objection() : whyUnusable(last.to());
      if (why != null) {
        String problem = ", but the client can't use that redirect: " + why;
        reasons.put(last.sender(), "redirects to " + last.to() + problem + ". " + FORWARD_ADVICE);
      }
    }
    var text = new StringJoiner("; ", "(", ")");
    reasons.forEach((address, reason) -> text.add(address + ": " + reason));
    return text.toString();
  }
}
