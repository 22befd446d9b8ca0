package io.github.stilelock.internal.driver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ForkJoinTask;
import java.util.concurrent.ForkJoinWorkerThread;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;

/**
 * Blocks a thread without running another task on it, because that task could ask for the same key:
 * SPEC.md 13.6.
 *
 * <p>The JDK's own waits do run tasks: that of a {@link CompletableFuture} on a thread of a {@link
 * ForkJoinPool}, and that of a {@link ForkJoinTask} on any thread.
 */
public final class Waits {
  /** In place of a number of nanoseconds. */
  public static final long NO_LIMIT = Long.MAX_VALUE;

  private static final long MIN_POLL_NANOS = MILLISECONDS.toNanos(1);
  private static final long MAX_POLL_NANOS = MILLISECONDS.toNanos(100);

  private Waits() {}

  /** Returns whether the future is done, in whatever way, within this time. */
  public static boolean await(Future<?> future, long nanos) throws InterruptedException {
    if (future.isDone()) {
      return true;
    }
    if (future instanceof ForkJoinTask<?> task) {
      return withSpareThread(() -> poll(task, nanos));
    }
    boolean isInPool = Thread.currentThread() instanceof ForkJoinWorkerThread;
    if (!isInPool) {
      return get(future, nanos);
    }
    if (future instanceof CompletableFuture<?> stage) {
      return await(latchOf(stage), nanos);
    }
    return withSpareThread(() -> get(future, nanos));
  }

  /** Returns whether the latch opens within this time. */
  public static boolean await(CountDownLatch latch, long nanos) throws InterruptedException {
    return withSpareThread(() -> latch.await(nanos, NANOSECONDS));
  }

  private static CountDownLatch latchOf(CompletableFuture<?> future) {
    var done = new CountDownLatch(1);
    // Unlike whenComplete, this needs no memory to pass an error on, and the heap may be full.
    future.handle((value, error) -> {
      done.countDown();
      return null;
    });
    return done;
  }

  private static boolean get(Future<?> future, long nanos) throws InterruptedException {
    try {
      if (nanos == NO_LIMIT) {
        future.get();
      } else {
        future.get(nanos, NANOSECONDS);
      }
      return true;
    } catch (ExecutionException | CancellationException e) {
      return true;
    } catch (TimeoutException e) {
      return false;
    }
  }

  /** Such a task has no callback for its end. The longer it runs, the less often this looks. */
  private static boolean poll(ForkJoinTask<?> task, long nanos) throws InterruptedException {
    long start = System.nanoTime();
    long waited = 0;
    while (!task.isDone() && waited < nanos) {
      NANOSECONDS.sleep(Math.min(MIN_POLL_NANOS + waited / 10, MAX_POLL_NANOS));
      waited = System.nanoTime() - start;
    }
    return task.isDone();
  }

  /** The holder of the key may need a thread of the same pool to finish its work. */
  private static boolean withSpareThread(Wait wait) throws InterruptedException {
    var blocker = new Blocker(wait);
    try {
      ForkJoinPool.managedBlock(blocker);
    } catch (InterruptedException | RuntimeException | Error e) {
      if (blocker.hasBegun) {
        throw e;
      }
      // The pool is at its limit, can't start a thread, or is stopping. A stopping pool throws an
      // InterruptedException, also if the thread has no interrupt.
      blocker.block();
    }
    return blocker.isInTime;
  }

  private interface Wait {
    /** Returns false if the time has ended first. */
    boolean run() throws InterruptedException;
  }

  private static final class Blocker implements ForkJoinPool.ManagedBlocker {
    private final Wait wait;
    private boolean hasBegun;
    private boolean isInTime;

    Blocker(Wait wait) {
      this.wait = wait;
    }

    @Override
    public boolean block() throws InterruptedException {
      hasBegun = true;
      isInTime = wait.run();
      return true;
    }

    @Override
    public boolean isReleasable() {
      return false;
    }
  }
}
