package io.github.stilelock.internal;

import static io.github.stilelock.internal.Timers.SECOND;

import io.github.stilelock.NoActiveException;
import io.github.stilelock.NoConnectionException;
import io.github.stilelock.UnsupportedException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * The search of one acquire for the active server: SPEC.md 13.7. Each round asks every live
 * connection once, and dials every address that is down.
 */
final class Search {
  static final long RETRY_FOR = 10 * SECOND;

  /** A server that is not active holds a request for less than this: SPEC.md 12.3. */
  private static final long MAX_HOLD = 3 * SECOND;

  private final Machine machine;
  private final Acquire acquire;
  private final Terms terms;
  private final Timers.Timer pause;
  private final List<Connection> asked = new ArrayList<>(2);
  private final Map<Address, String> seen = new HashMap<>();
  private @Nullable Endpoint redirect;
  private int rounds;
  private long dialsBeforeRound;
  private long startedAt;
  private boolean declined;

  Search(Machine machine, Acquire acquire, Terms terms) {
    this.machine = machine;
    this.acquire = acquire;
    this.terms = terms;
    this.pause = machine.timers.create(this::nextRound);
  }

  void start(long now) {
    startedAt = now;
    resetRound();
  }

  void stop() {
    pause.stop();
  }

  /** Returns the connection to ask next, or null if the acquire now waits or has failed. */
  @Nullable Connection next(Nonce nonce, long deadline, long now) {
    Connection next = redirect == null ? null : redirect.usable();
    redirect = null;
    if (next != null && !isCapable(next)) {
      failUnsupported(now);
      return null;
    }
    if (next == null || !mayAsk(next, nonce) || !next.hasRoomForAcquire(terms.key())) {
      next = best(nonce, deadline);
      if (next == null) {
        roundFailed(now);
        return null;
      }
      if (!next.hasRoomForAcquire(terms.key())) {
        machine.acquiresAwaitingRoom.add(acquire);
        return null;
      }
      machine.rotation.advancePast(next.endpoint);
    }
    asked.add(next);
    return next;
  }

  /** How well a connection suits an acquire, best first. */
  private enum Fit {
    FREE,
    BEHIND_SHORTER_WAIT,
    BEHIND_LONGER_WAIT,
    NEEDS_NEW_NONCE,
    FULL
  }

  private @Nullable Connection best(Nonce nonce, long deadline) {
    Connection best = null;
    Fit bestFit = Fit.FULL;
    for (Connection connection : machine.rotation.usable()) {
      if (bestFit == Fit.FREE || (best != null && connection.endpoint.isSpare())) {
        break;
      }
      Fit fit = fit(connection, nonce, deadline);
      if (mayAsk(connection, nonce) && (best == null || fit.compareTo(bestFit) < 0)) {
        best = connection;
        bestFit = fit;
      }
    }
    return best;
  }

  private Fit fit(Connection connection, Nonce nonce, long deadline) {
    if (!connection.hasRoomForAcquire(terms.key())) {
      return Fit.FULL;
    }
    Request last = connection.lastAcquire(terms.key());
    if (last == null) {
      return Fit.FREE;
    }
    if (nonce.clashesWith(last)) {
      return Fit.NEEDS_NEW_NONCE;
    }
    return last.latestDeadline > deadline ? Fit.BEHIND_LONGER_WAIT : Fit.BEHIND_SHORTER_WAIT;
  }

  private boolean mayAsk(Connection connection, Nonce nonce) {
    // The acquire keeps its nonce while a silent server may still grant it.
    return !asked.contains(connection)
        && isCapable(connection)
        && (nonce.stranded.isEmpty() || !nonce.clashesWith(connection.lastAcquire(terms.key())));
  }

  private boolean isCapable(Connection connection) {
    return terms.share() == 1 || connection.supports("share");
  }

  /** Every live connection was asked in vain. */
  private void roundFailed(long now) {
    boolean connected = false;
    boolean capable = false;
    boolean dialling = false;
    for (Endpoint endpoint : machine.rotation.endpoints) {
      Connection live = endpoint.live();
      if (live != null) {
        connected = true;
        capable |= isCapable(live);
      } else if (!endpoint.wasDialledSince(dialsBeforeRound)) {
        endpoint.demand(now);
        dialling = true;
      }
    }
    if (connected && !capable && !dialling) {
      failUnsupported(now);
    } else if (keepTrying(connected, dialling, now)) {
      machine.awaitingConnection.add(acquire);
    } else if (connected) {
      String message = acquire + ": no server is active " + this;
      acquire.giveUp(new NoActiveException(message, acquire.mayHaveHappened()), now);
    } else {
      String message = acquire + ": no server could be reached " + this;
      acquire.giveUp(new NoConnectionException(message, acquire.mayHaveHappened()), now);
    }
  }

  /** Schedules the next round if time is left. Returns whether there is anything to wait for. */
  private boolean keepTrying(boolean connected, boolean dialling, long now) {
    long nextRound = now + (connected && dialling ? Backoff.MAX : Backoff.after(rounds));
    if (pause.at() <= nextRound) {
      return true;
    }
    Duration retryFor = machine.settings.retryFor();
    long limit = startedAt + (retryFor == null ? RETRY_FOR : retryFor.toNanos());
    if ((connected || (retryFor != null && !dialling)) && nextRound <= limit) {
      pause.set(nextRound);
      return true;
    }
    return dialling && now <= Math.max(limit, startedAt + RETRY_FOR);
  }

  private void failUnsupported(long now) {
    String message = acquire + ": the servers do not support shared locks: upgrade them";
    acquire.giveUp(new UnsupportedException(message, acquire.mayHaveHappened()), now);
  }

  private void nextRound(long now) {
    resetRound();
    rounds++;
    if (machine.awaitingConnection.remove(acquire)) {
      acquire.proceed(now);
    }
  }

  private void resetRound() {
    asked.clear();
    redirect = null;
    pause.stop();
    dialsBeforeRound = machine.rotation.dialsEnded;
  }

  void redirected(Request request, Answer answer, long now) {
    failed(request, "redirects to " + Wire.show(answer.value()), now);
    redirect = machine.rotation.follow(request.connection, answer, now);
  }

  void declined(Request request, Answer answer, long now) {
    failed(request, "answered " + answer.value(), now);
    declined = true;
  }

  void unanswered(Request request, String reason, long now) {
    failed(request, reason, now);
    if (now > request.sentAt + Backoff.MAX) {
      resetRound(); // What the other servers said is out of date.
    }
  }

  private void failed(Request request, String reason, long now) {
    seen.put(request.connection.endpoint.address, reason);
    if (now > request.sentAt + MAX_HOLD) {
      // The request stood in a queue, so the acquire gets the full time for this failover.
      startedAt = now;
      declined = false;
      rounds = 0;
    }
  }

  /** Whether a timeout may come from a server that only held the request. */
  boolean mayHaveBeenHeld(Request request, long now) {
    return declined && now <= request.sentAt + MAX_HOLD;
  }

  @Override
  public String toString() {
    return machine.rotation.describe(seen);
  }
}
