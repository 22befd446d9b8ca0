package io.github.stilelock.spring;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.Stile;
import io.github.stilelock.StileException;
import io.github.stilelock.StileLock;
import io.github.stilelock.internal.driver.Waits;
import java.lang.System.Logger.Level;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;

/**
 * The lock of a {@link WithLock} method that outlasts the method. It is released when its last
 * block and its last transaction have ended, or by the {@link HoldLimit}.
 */
final class PostponedRelease {
  private static final System.Logger LOG = System.getLogger(Stile.class.getPackageName());

  private final Stile client;
  private final StileLock lock;
  private final String method;
  private final HoldLimit.Times limit;

  /** The client holds the lock until this is done, and then releases it in the background. */
  private final CompletableFuture<@Nullable Void> released = new CompletableFuture<>();

  private int blocks = 1;
  private int transactions;
  private long deadline;
  private String circumstance = "";
  private volatile boolean hasExpired;
  private @Nullable LossInterrupter interrupter;

  /** The first block still runs. */
  PostponedRelease(Stile client, StileLock lock, String method, HoldLimit.Times limit) {
    this.client = client;
    this.lock = lock;
    this.method = method;
    this.limit = limit;
  }

  Stile client() {
    return client;
  }

  HoldLimit.Times limit() {
    return limit;
  }

  StileLock lock() {
    return lock;
  }

  String key() {
    return lock.key();
  }

  Future<?> released() {
    return released;
  }

  boolean wasReleased() {
    return !lock.isHeld() && !isLost();
  }

  boolean isLost() {
    return hasExpired || lock.isLost();
  }

  /** Returns the error for a loss, with what has followed from that loss. */
  LeaseLostException loss(String consequence) {
    return new LeaseLostException(lossMessage(consequence), false);
  }

  private String lossMessage(String consequence) {
    String message = "%s of %s was lost %s".formatted(lock, method, consequence);
    if (!hasExpired) {
      return message;
    }
    return ("%s: the caller's transaction was still open %d s after the method, %s. Put"
            + " @WithLock on the method that begins the transaction, or commit in smaller batches")
        .formatted(message, limit.commit().toSeconds(), circumstance);
  }

  void checkNotLost() {
    if (isLost()) {
      throw loss("before the commit, so the transaction is rolled back");
    }
  }

  /** Nothing stops the commit after this check, so it gets at least a lease: SPEC.md 13.28. */
  synchronized void commitBegins() {
    checkNotLost();
    long now = System.nanoTime();
    deadline = now + Math.max(deadline - now, lock.lease().toNanos());
  }

  synchronized void blockBegins(String nextMethod) {
    if (isLost()) {
      throw loss("before the call of " + nextMethod);
    }
    blocks++;
  }

  /** Runs a block other than the first. */
  boolean interruptingAtLoss(BooleanSupplier block) {
    if (interrupter == null) {
      interrupter = new LossInterrupter(lock);
    }
    return interrupter.run(block);
  }

  /** A block whose result is a future ends with that future. */
  void blockReturned(@Nullable Object result) {
    if (!LateWork.isFuture(result) || NestedFutures.asFuture(result).isDone()) {
      blockEnded();
    } else if (result instanceof CompletionStage<?> stage) {
      stage.whenCompleteAsync((value, error) -> blockEnded(), PostponedRelease::inBackground);
    } else {
      inBackground(() -> endBlockAfter((Future<?>) result));
    }
  }

  private void endBlockAfter(Future<?> work) {
    try {
      Waits.await(work, Waits.NO_LIMIT);
    } catch (InterruptedException ignored) {
      // Nobody else has this thread.
    }
    blockEnded();
  }

  private void blockEnded() {
    if (leave(1, 0)) {
      release("before its work had ended", /* mayWait= */ true);
    }
  }

  synchronized void transactionBegan() {
    transactions++;
  }

  /** Returns the error for a commit that may have overlapped with the next holder, or null. */
  @Nullable LeaseLostException transactionEnded(boolean committed, boolean mayWait) {
    String consequence =
        committed ? "during the commit, and the transaction has committed" : "in its transaction";
    boolean wasLost = leave(0, 1) ? release(consequence, mayWait) : isLost();
    return committed && wasLost ? loss(consequence) : null;
  }

  /** Returns whether nothing needs the lock any more. */
  private synchronized boolean leave(int endedBlocks, int endedTransactions) {
    blocks -= endedBlocks;
    transactions -= endedTransactions;
    if (endedBlocks > 0) {
      deadline = System.nanoTime() + limit.commit().toNanos();
    }
    return blocks == 0 && transactions == 0;
  }

  /** Returns whether the lock was lost. */
  private boolean release(String consequenceOfLoss, boolean mayWait) {
    try {
      if (mayWait) {
        lock.close();
      } else if (lock.isLost()) {
        return true;
      }
      return hasExpired;
    } catch (LeaseLostException e) {
      if (!hasExpired) {
        LOG.log(Level.WARNING, lossMessage(consequenceOfLoss) + ": " + e.getMessage());
      }
      return true;
    } catch (StileException e) {
      LOG.log(Level.WARNING, method + ": " + e.getMessage());
      return hasExpired;
    } finally {
      released.complete(null);
    }
  }

  synchronized boolean isOverdue() {
    return blocks == 0 && transactions > 0 && System.nanoTime() - deadline >= 0;
  }

  /** No work runs and no commit can begin, so the key may pass on without waiting for the lease. */
  void expireIfOverdue(String circumstance, Runnable beforeRelease) {
    synchronized (this) {
      if (!isOverdue() || !lock.isHeld()) {
        return;
      }
      this.circumstance = circumstance;
      hasExpired = true;
    }
    beforeRelease.run();
    String message = lossMessage("before the commit");
    try {
      client.release(lock.key(), lock.token()); // This counts as a loss, which close does not.
    } catch (StileException e) {
      message += " (" + e.getMessage() + ")";
    }
    LOG.log(Level.WARNING, message);
  }

  /** Not a shared pool, whose threads may be the ones that wait for this lock. */
  private static void inBackground(Runnable task) {
    var thread = new Thread(task, "stile-release");
    thread.setDaemon(true);
    thread.start();
  }
}
