package io.github.stilelock.testing;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;

/** Makes a call on a thread of a pool, with other tasks in the queue of that thread. */
public final class BusyPool {
  /** The pool's other threads can't take so many before the call waits. */
  private static final int TASKS = 500;

  private BusyPool() {}

  /** Returns whether the thread has run one of the other tasks during the call. */
  public static boolean runsOtherTask(ForkJoinPool pool, Callable<?> call) throws Exception {
    var outcome = new FutureTask<>(() -> callBeforeOtherTasks(pool, call));
    pool.execute(outcome);
    return outcome.get(60, SECONDS);
  }

  private static boolean callBeforeOtherTasks(ForkJoinPool pool, Callable<?> call)
      throws Exception {
    Thread caller = Thread.currentThread();
    var isOver = new AtomicBoolean();
    var hasRun = new AtomicBoolean();
    Runnable other =
        () -> {
          if (isOver.get() || hasRun.get()) {
            return;
          }
          if (Thread.currentThread() == caller) {
            hasRun.set(true);
          }
          LockSupport.parkNanos(MILLISECONDS.toNanos(1));
        };
    for (int i = 0; i < TASKS; i++) {
      CompletableFuture.runAsync(other, pool);
    }
    try {
      call.call();
      return hasRun.get();
    } finally {
      isOver.set(true);
    }
  }
}
