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

  private static final String BY_TOKEN = "it was released by its key and token";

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
   * Starts a release of which only the key and the token are known. If this client holds that lock,
   * the lock is lost instead, and {@code own} completes with it. The caller then has told the
   * holder before it calls {@link #afterTelling}.
   */
  public static void byToken(Delivery release, CompletableFuture<@Nullable Grant> own, long now) {
    Machine machine = release.machine;
    Grant grant =
        machine.failure.hasHappened() ? null : machine.heldLock(release.key, release.proof, now);
    if (grant == null) {
      machine.effects.completions.add(() -> own.complete(null));
      release.start(null, now);
    } else {
      grant.releaseByToken = release.before(grant.claim).inBackground();
      grant.lose(BY_TOKEN);
      machine.effects.completions.add(() -> own.complete(grant));
    }
  }

  /** Sends the release that {@link #byToken} has held back, unless the holder has done that. */
  public static void afterTelling(Grant grant, long now) {
    Delivery release = grant.releaseByToken;
    if (release != null) {
      grant.forget();
      release.start(grant.connection, grant.leaseEnd, now);
      grant.releaseByToken = null;
    }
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
    Delivery byToken = grant.releaseByToken;
    if (byToken != null) {
      afterTelling(grant, now); // The holder's next acquire must find the release on its way.
      return byToken;
    }
    boolean mayBeResumedElsewhere = grant.claim != null && grant.claim.remaining(now) == 0;
    boolean isResumedHere = grant.machine.grants.getOrDefault(grant.token, grant) != grant;
    boolean sends = !grant.released && !mayBeResumedElsewhere && !isResumedHere;
    grant.forget();
    if (!sends) {
      return null;
    }
    Delivery release = grant.newRelease().inBackground();
    release.start(grant.connection, grant.leaseEnd, now);
    return release;
  }
}
