package io.github.stilelock.internal.machine;

import static java.util.Objects.requireNonNull;

import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/** Which redirects are followed, and why one leads to no server: SPEC.md 13.8 and 13.9. */
final class Redirect {
  private static final int MAX_UNLISTED = 16;
  private static final String FORWARD_ADVICE =
      "If clients can't reach each node directly, connect them to stiled --listen-forward";

  private record Received(Address sender, Address to, @Nullable String objection) {}

  private @Nullable Received lastRedirect;

  private final Machine machine;
  private final List<Endpoint> endpoints;
  private final int maxEndpoints;

  /** The list is that of the {@link Pool}, to which a redirect may add an endpoint. */
  Redirect(Machine machine, List<Endpoint> endpoints) {
    this.machine = machine;
    this.endpoints = endpoints;
    this.maxEndpoints = endpoints.size() + MAX_UNLISTED;
  }

  /** Returns the endpoint that a redirect names, or null if the client refuses to follow it. */
  @Nullable Endpoint follow(Conn from, Answer redirect, long now) {
    from.endpoint.demote(now);
    Address address = requireNonNull(Address.fromWire(redirect.value()));
    machine.pool.astray.mark(from, address, now);
    promoteSparesAt(address, from);
    Endpoint target = find(address);
    String objection = objection(from, address, target != null);
    lastRedirect = new Received(from.endpoint.address, address, objection);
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

  /** Behind a load balancer, only the hello tells which spare leads to a node: SPEC.md 13.5. */
  private void promoteSparesAt(Address node, Conn sender) {
    for (Endpoint endpoint : endpoints) {
      Conn connection = endpoint.live();
      if (connection != null && connection != sender && node.equals(connection.node)) {
        endpoint.promote();
      }
    }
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

  /** Adds to the reason of the last redirect's sender why the client can't use that redirect. */
  void explain(Map<Address, String> reasons) {
    Received last = lastRedirect;
    if (last != null && reasons.getOrDefault(last.sender(), "").startsWith("redirects")) {
      String why = last.objection() != null ? last.objection() : whyUnusable(last.to());
      if (why != null) {
        String problem = ", but the client can't use that redirect: " + why;
        reasons.put(last.sender(), "redirects to " + last.to() + problem + ". " + FORWARD_ADVICE);
      }
    }
  }
}
