package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;

import java.util.HashMap;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * A call that follows an acquire. It prefers the connection of that acquire, and then gives every
 * node its turn: SPEC.md 13.4.
 */
abstract class FollowUp extends Call<@Nullable Void> {
  static final long RESEND_EVERY = 200 * MILLISECOND;

  private record Failure(int turn, boolean redirected) {}

  final String profile;
  private final Map<Endpoint, Failure> failures = new HashMap<>();
  private int turns;
  private @Nullable Endpoint redirect;
  private @Nullable Conn queuedAt;

  FollowUp(Machine machine, String profile) {
    super(machine);
    this.profile = profile;
  }

  /** Returns the connection for the next request, or null if the call now waits for one. */
  final @Nullable Conn route(@Nullable Conn origin, long now) {
    stopWaiting();
    queuedAt = null;
    Conn connection = redirect == null ? null : redirect.usable();
    if (!serves(connection)) {
      connection = choose(origin, now);
    }
    if (connection == null) {
      machine.pool.demandAll(now);
      waitIn(machine.awaitingConnection);
      return null;
    }
    if (!connection.hasRoom()) {
      queuedAt = connection;
      waitIn(connection.backlog);
      return null;
    }
    redirect = null;
    return connection;
  }

  /** Returns the full connection on which the call waits for room, or null. */
  final @Nullable Conn queuedAt() {
    return queuedAt;
  }

  /** Returns the connection whose endpoint has not failed the call, or did so longest ago. */
  private @Nullable Conn choose(@Nullable Conn origin, long now) {
    Conn best = serves(origin) ? origin : null;
    if (best == null || lastTurn(best.endpoint) > 0) {
      for (Conn connection : machine.pool.usable()) {
        if (serves(connection)
            && (best == null || lastTurn(connection.endpoint) < lastTurn(best.endpoint))) {
          best = connection;
        }
      }
    }
    if (best != null && lastTurn(best.endpoint) > 0) {
      machine.pool.astray.askedInVain(now);
      for (Endpoint endpoint : machine.pool.endpoints) {
        if (lastTurn(endpoint) == 0) {
          endpoint.demand(now);
        }
      }
    }
    return best;
  }

  private boolean serves(@Nullable Conn connection) {
    return connection != null && connection.isUsable() && connection.supports(profile);
  }

  private int lastTurn(Endpoint endpoint) {
    Failure failure = failures.get(endpoint);
    return failure == null ? 0 : failure.turn();
  }

  /** Lets the next request go to the connection that the call prefers. */
  final void forgetFailures() {
    failures.clear();
    redirect = null;
  }

  /** The connection of a request was lost, or is silent. */
  final void unanswered(Pending request) {
    failures.put(request.connection.endpoint, new Failure(++turns, false));
  }

  /** Whether the server did nothing, and the call should try again. */
  static boolean isDeclined(Answer answer) {
    return answer.op() == 'M' || answer.isUnavailable();
  }

  /** Steers the next request away from a server that declined. Returns whether it has a lead. */
  final boolean declined(Pending request, Answer answer, long now) {
    boolean moved = answer.op() == 'M';
    failures.put(request.connection.endpoint, new Failure(++turns, moved));
    redirect = moved ? machine.pool.redirect.follow(request.connection, answer, now) : null;
    Failure earlier = redirect == null ? null : failures.get(redirect);
    if (earlier != null && earlier.redirected()) {
      redirect = null; // Two nodes that name each other must not keep the call from a third.
    }
    if (!moved) {
      machine.pool.demandAll(now); // The active server may be one that is not connected.
    }
    return redirect != null;
  }
}
