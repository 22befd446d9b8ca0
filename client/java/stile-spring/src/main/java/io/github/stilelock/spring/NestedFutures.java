package io.github.stilelock.spring;

import io.github.stilelock.StileLock;
import io.github.stilelock.internal.driver.Waits;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/**
 * The futures that reentrant {@link WithLock} calls have returned. Their work relies on the lock of
 * the outermost call, so that call waits for them before its release.
 */
final class NestedFutures {
  private static final long CHECK_LOCK_NANOS = TimeUnit.MILLISECONDS.toNanos(100);

  private final List<Object> futures = new ArrayList<>();
  private long heldAt;

  void add(@Nullable Object result) {
    if (LateWork.isFuture(result)) {
      futures.add(result);
    }
  }

  /** The client itself covers the outermost result. An interrupt does not stop the work. */
  void awaitAllBut(@Nullable Object outermostResult, StileLock lock) {
    boolean interrupted = false;
    heldAt = System.nanoTime();
    for (Object each : futures) {
      Future<?> future = asFuture(each);
      while (each != outermostResult && !future.isDone() && mayBeHeld(lock)) {
        try {
          Waits.await(future, CHECK_LOCK_NANOS);
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * The server may hold a lost lock for one more lease, and a release would end that early: SPEC.md
   * 13.28.
   */
  private boolean mayBeHeld(StileLock lock) {
    if (lock.isHeld()) {
      heldAt = System.nanoTime();
      return true;
    }
    return lock.isLost() && System.nanoTime() - heldAt < lock.lease().toNanos();
  }

  /** A minimal stage is a Future too, but refuses all its calls. */
  static Future<?> asFuture(Object result) {
    if (result instanceof CompletionStage<?> stage) {
      // Unlike a CompletableFuture, this keeps nothing of a wait that has timed out.
      var done = new FutureTask<@Nullable Void>(() -> null);
      stage.whenComplete((value, error) -> done.run());
      return done;
    }
    return (Future<?>) result;
  }
}
