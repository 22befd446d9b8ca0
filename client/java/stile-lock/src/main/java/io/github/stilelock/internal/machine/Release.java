package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.SECOND;

import io.github.stilelock.LeaseLostException;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * The call that releases a lock, and starts its {@link Delivery}: SPEC.md 13.12, 13.24 and 13.28.
 *
 * <p>The state is in the {@link Grant}, so that a lock needs no further object.
 */
public final class Release {
  private static final long MIN_LEASE_FOR_FAST_RELEASE = SECOND;
  private static final long MAX_SILENCE_FOR_FAST_RELEASE = SECOND;

  private Release() {}

  /** Ends the renewal and releases the lock. */
  public static void start(Grant grant, Delivery release, long now) {
    if (grant.isHeld(now)) {
      grant.forget();
      release.start(grant.connection, grant.leaseEnd, now);
    } else {
      afterLoss(grant, release, now);
    }
  }

  /** Like {@link #start}, for a block that need not wait for the answer: SPEC.md 13.24. */
  public static void fast(
      Grant grant, Delivery release, CompletableFuture<@Nullable Void> blockEnd, long now) {
    // A node does not announce that the active role has moved.
    boolean heardLately = now - grant.answeredAt <= MAX_SILENCE_FOR_FAST_RELEASE;
    // The release of a resumed lock has several steps.
    if (heardLately && grant.claim == null && grant.remaining(now) >= MIN_LEASE_FOR_FAST_RELEASE) {
      release.endBlockWhenWritten(blockEnd, grant.mishapsAtGrant);
    }
    start(grant, release, now);
  }

  /**
   * Releases a lost lock, and fails the holder's call with the loss: SPEC.md 13.28. The call waits
   * for the answer only after the close, because the process is then about to exit: SPEC.md 13.31.
   */
  static void afterLoss(Grant grant, Call<?> call, long now) {
    if (grant.machine.failure.hasHappened()) {
      call.fail(grant.notHeld(false));
      return;
    }
    Delivery release = inBackground(grant, now);
    LeaseLostException loss = grant.notHeld(false);
    if (release != null && grant.machine.isClosed() && now < grant.leaseEnd) {
      release.result.whenComplete((none, error) -> call.result.completeExceptionally(loss));
    } else {
      call.fail(loss);
    }
  }

  /** Returns the release, or null if none may be sent. */
  static @Nullable Delivery inBackground(Grant grant, long now) {
    boolean mayBeResumedElsewhere = grant.claim != null && grant.claim.remaining(now) == 0;
    boolean sends = !grant.released && !mayBeResumedElsewhere;
    grant.forget();
    if (!sends) {
      return null;
    }
    Delivery release = grant.newRelease().inBackground();
    release.start(grant.connection, grant.leaseEnd, now);
    return release;
  }
}
