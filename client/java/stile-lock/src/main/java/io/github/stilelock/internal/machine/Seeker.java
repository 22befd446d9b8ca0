package io.github.stilelock.internal.machine;

import io.github.stilelock.ClientClosedException;
import io.github.stilelock.RefusedException;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** A call that looks for the active server, and may wait there: SPEC.md 13.7 and 13.16. */
public abstract class Seeker<T> extends Call<T> {
  static final int MAX_WAITING = 100_000;

  /** How well a connection suits a call, best first. */
  enum Fit {
    FREE,
    BEHIND_SHORTER_WAIT,
    BEHIND_LONGER_WAIT,
    NEEDS_NEW_NONCE,
    FULL;

    boolean isGood() {
      return this == FREE || this == BEHIND_SHORTER_WAIT;
    }
  }

  final Route route;
  private boolean counted;

  Seeker(Machine machine) {
    super(machine);
    this.route = new Route(machine, this);
  }

  public final CompletableFuture<T> result() {
    return result;
  }

  public final void start(long now) {
    if (machine.isClosed()) {
      clientClosed(now);
    } else if (machine.seekers >= MAX_WAITING) {
      String message = this + ": this client has reached its limit of 100,000 waiting calls";
      giveUp(new RefusedException(message, false, "limit"), now);
    } else {
      counted = true;
      machine.seekers++;
      machine.calls.add(this);
      route.start(now);
      begin(now);
    }
  }

  void begin(long now) {
    proceed(now);
  }

  abstract boolean mayHaveHappened();

  /** Returns a profile that the call needs and the server lacks, or null. */
  abstract @Nullable String missingProfile(Conn connection);

  Fit fit(Conn connection) {
    return connection.hasRoomToWait() ? Fit.FREE : Fit.FULL;
  }

  boolean mayUse(Conn connection) {
    return missingProfile(connection) == null;
  }

  /** Whether an earlier call for the same key has a request out. */
  boolean isBehindOwnKey() {
    return false;
  }

  /** Whether the call would rather open a connection than stand behind a request of its key. */
  boolean needsPromptAnswer() {
    return false;
  }

  /** Whether the call goes on by default, although no server can be reached: SPEC.md 13.7. */
  boolean awaitsRestart(long now) {
    return false;
  }

  /** The caller no longer wants the result. */
  public void abandon(long now) {
    giveUp(new CancellationException(), now);
  }

  void giveUp(RuntimeException error, long now) {
    fail(error);
  }

  @Override
  final void clientClosed(long now) {
    giveUp(closedError(), now);
  }

  @Override
  final ClientClosedException closedError() {
    return machine.failure.closedError(toString(), mayHaveHappened());
  }

  @Override
  void stopTimers() {
    route.stop();
    if (counted) {
      machine.seekers--;
    }
  }
}
