package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.SECOND;
import static java.util.Objects.requireNonNull;

import io.github.stilelock.NoActiveException;
import io.github.stilelock.NoConnectionException;
import io.github.stilelock.RefusedException;
import io.github.stilelock.UnsupportedException;
import io.github.stilelock.internal.machine.Seeker.Fit;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * The search of one call for the active server: SPEC.md 13.7. Each round asks every live connection
 * once, and dials every address that is down.
 */
final class Route {
  static final long RETRY_FOR = 10 * SECOND;

  /** A server that is not active holds a request for less than this: SPEC.md 12.3. */
  private static final long MAX_HOLD = 3 * SECOND;

  /** How many connections to one address may have room, and yet not suit a call. */
  private static final int MAX_UNSUITED = 8;

  private final Machine machine;
  private final Seeker<?> call;
  private final Timers.Timer pause;
  private final List<Conn> asked = new ArrayList<>(2);
  private final Map<Address, String> seen = new HashMap<>();
  private @Nullable Endpoint redirect;
  private int rounds;
  private long dialsBeforeRound;
  private long startedAt;
  private boolean declined;
  private boolean hasAsked;

  /** A server has kept a request of the call for longer than the longest pause. */
  private boolean hasWaited;

  Route(Machine machine, Seeker<?> call) {
    this.machine = machine;
    this.call = call;
    this.pause = machine.timers.create(this::nextRound);
  }

  void start(long now) {
    startedAt = now;
    resetRound();
  }

  void stop() {
    pause.stop();
  }

  /** Goes on from where the call before this one in its line has ended. */
  void takeOver(Route earlier) {
    startedAt = Math.max(startedAt, earlier.startedAt);
    dialsBeforeRound = Math.max(dialsBeforeRound, earlier.dialsBeforeRound);
    earlier.seen.forEach(seen::putIfAbsent);
  }

  /** Returns the connection to ask next, or null if the call now waits or has failed. */
  @Nullable Conn next(long now) {
    Conn named = named();
    if (named != null && call.missingProfile(named) != null) {
      failUnsupported(named, now);
      return null;
    }
    boolean rotates = named == null || !mayAsk(named);
    Conn first = rotates ? best() : named;
    if (first == null) {
      redirect = null;
      roundFailed(now);
      return null;
    }
    Conn next = call.fit(first).isGood() ? first : beside(first, now);
    if (next == null) {
      return null;
    }
    if (rotates && call instanceof Acquire) {
      machine.pool.advancePast(first.endpoint);
    }
    use(first);
    return use(next);
  }

  /** Notes that the call asks this connection now. */
  Conn use(Conn connection) {
    redirect = null;
    hasAsked = true;
    if (!asked.contains(connection)) {
      asked.add(connection);
    }
    return connection;
  }

  /** Whether the call may ask this connection out of turn. */
  boolean mayPrefer(Conn connection) {
    return named() == null && mayAsk(connection);
  }

  /** Whether a redirect, or the rotation for the first request, leads to another address. */
  boolean leadsAwayFrom(Conn connection) {
    Conn next = hasAsked ? named() : best();
    return next != null
        && mayAsk(next)
        && !next.endpoint.address.equals(connection.endpoint.address)
        && (hasAsked || call.fit(next).isGood());
  }

  private @Nullable Conn named() {
    return redirect == null ? null : redirect.usable();
  }

  private @Nullable Conn best() {
    Conn best = null;
    Fit bestFit = Fit.FULL;
    for (Conn connection : machine.pool.usable()) {
      if (bestFit == Fit.FREE || (best != null && connection.endpoint.isSpare())) {
        break;
      }
      Fit fit = call.fit(connection);
      if (mayAsk(connection) && (best == null || fit.compareTo(bestFit) < 0)) {
        best = connection;
        bestFit = fit;
      }
    }
    return best;
  }

  /** Looks for a better connection to the same address, and may open one: SPEC.md 13.16. */
  private @Nullable Conn beside(Conn first, long now) {
    Node node = first.endpoint.node;
    Conn best = first;
    Fit bestFit = call.fit(first);
    int unsuited = 0;
    for (Endpoint endpoint : node.endpoints) {
      Conn connection = endpoint.usable();
      if (connection == null || !connection.hasRoomToWait()) {
        continue;
      }
      Fit fit = mayAsk(connection) ? call.fit(connection) : Fit.FULL;
      if (fit.isGood()) {
        return connection;
      }
      if (fit != Fit.NEEDS_NEW_NONCE) {
        unsuited++;
      }
      if (fit.compareTo(bestFit) < 0) {
        best = connection;
        bestFit = fit;
      }
    }
    boolean wanted = bestFit == Fit.FULL || call.isBehindOwnKey() || call.needsPromptAnswer();
    Conn dial = wanted && unsuited < MAX_UNSUITED ? node.further.dial(now) : null;
    if (dial != null) {
      call.waitIn(dial.backlog);
    } else if (bestFit != Fit.FULL) {
      return best;
    } else if (!call.isBehindOwnKey()) {
      noRoom(node, now);
    }
    return null;
  }

  private void noRoom(Node node, long now) {
    seen.put(node.address, ("all connections are full; " + node.further.failure()).strip());
    if (keepTrying(true, false, now)) {
      call.waitIn(machine.awaitingConnection);
    } else {
      String message = call + ": no connection has room for it " + this;
      call.giveUp(new NoConnectionException(message, call.mayHaveHappened()), now);
    }
  }

  private boolean mayAsk(Conn connection) {
    return !asked.contains(connection) && call.mayUse(connection);
  }

  /** Every live connection was asked in vain. */
  private void roundFailed(long now) {
    machine.pool.astray.askedInVain(now);
    Conn incapable = null;
    boolean capable = false;
    boolean dialling = false;
    for (Endpoint endpoint : machine.pool.endpoints) {
      Conn live = endpoint.live();
      if (live != null && call.missingProfile(live) == null) {
        capable = true;
      } else if (live != null) {
        incapable = live;
      } else if (!endpoint.wasDialledSince(dialsBeforeRound)) {
        endpoint.demand(now);
        dialling = true;
      }
    }
    boolean connected = capable || incapable != null;
    if (incapable != null && !capable && !dialling) {
      failUnsupported(incapable, now);
    } else if (keepTrying(connected, dialling, now)) {
      call.waitIn(machine.awaitingConnection);
    } else if (connected) {
      String message = call + ": no server is active " + this;
      call.giveUp(new NoActiveException(message, call.mayHaveHappened()), now);
    } else {
      failUnconnected(now);
    }
  }

  void failUnconnected(long now) {
    boolean refused = machine.pool.endpoints.stream().anyMatch(Endpoint::isUnauthorized);
    boolean needsTls = machine.pool.needsTls();
    String unreached = needsTls ? "every address is skipped" : "no server could be reached";
    String problem = refused ? "the secret is missing or wrong" : unreached;
    String message = call + ": " + problem + " " + this;
    if (refused && call instanceof Query) {
      // A watch outlasts servers that cannot be reached, but must not hide a wrong secret.
      call.giveUp(new RefusedException(message, false, "unauthorized"), now);
    } else {
      call.giveUp(new NoConnectionException(message, call.mayHaveHappened()), now);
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
    boolean reached = machine.pool.endpoints.stream().anyMatch(Endpoint::wasReached);
    boolean mayDial = !machine.pool.needsTls();
    boolean outlastsDials = retryFor != null || (hasWaited && reached) || call.awaitsRestart(now);
    boolean dialsAgain = mayDial && outlastsDials;
    if ((connected || (dialsAgain && !dialling)) && nextRound <= limit) {
      pause.set(nextRound);
      return true;
    }
    return dialling;
  }

  private void failUnsupported(Conn connection, long now) {
    failUnsupported(requireNonNull(call.missingProfile(connection)), now);
  }

  void failUnsupported(String profile, long now) {
    String feature = profile.equals("share") ? "shared locks" : "the profile \"" + profile + "\"";
    String message = call + ": the servers do not support " + feature + ": upgrade them";
    call.giveUp(new UnsupportedException(message, call.mayHaveHappened()), now);
  }

  private void nextRound(long now) {
    resetRound();
    rounds++;
    if (machine.awaitingConnection.remove(call)) {
      call.proceed(now);
    }
  }

  void resetRound() {
    asked.clear();
    redirect = null;
    pause.stop();
    dialsBeforeRound = machine.pool.dialsEnded;
  }

  /** Has the call ask this connection again. */
  void restartAt(Conn connection) {
    resetRound();
    redirect = connection.endpoint;
  }

  void redirected(Pending request, Answer answer, long now) {
    failed(request, "redirects to " + Wire.show(answer.value()), now);
    redirect = machine.pool.redirect.follow(request.connection, answer, now);
  }

  void declined(Pending request, Answer answer, long now) {
    failed(request, "answered " + answer.explanation(), now);
    declined = true;
  }

  void unanswered(Pending request, String reason, long now) {
    failed(request, reason, now);
    // Without the limit, a server that drops each request would keep the call going for ever.
    if (now > request.sentAt + Backoff.MAX && now < startedAt + RETRY_FOR) {
      resetRound(); // What the other servers said is out of date.
    }
  }

  private void failed(Pending request, String reason, long now) {
    note(request, reason);
    queueEnded(request, now);
  }

  void note(Pending request, String reason) {
    seen.put(request.connection.endpoint.address, reason);
  }

  /** Is for a request that has ended without a usable grant or a timeout. */
  void queueEnded(Pending request, long now) {
    hasWaited |= now > request.sentAt + Backoff.MAX;
    if (now > request.sentAt + MAX_HOLD) {
      // The request stood in a queue, so the call gets the full time for this failover.
      startedAt = now;
      declined = false;
      rounds = 0;
    }
  }

  /** Returns when the time for the search is over, and that for a last held request as well. */
  long overdueAt() {
    long retryFor = Math.max(RETRY_FOR, machine.settings.retryForOrDefault().toNanos());
    return startedAt + retryFor + MAX_HOLD;
  }

  boolean isInFirstRound() {
    return rounds == 0;
  }

  /** Whether a timeout may come from a server that only held the request. */
  boolean mayHaveBeenHeld(Pending request, long now) {
    return declined && now <= request.sentAt + MAX_HOLD;
  }

  @Override
  public String toString() {
    return machine.pool.describe(seen);
  }
}
