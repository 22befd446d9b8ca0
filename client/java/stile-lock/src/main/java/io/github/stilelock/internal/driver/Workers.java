package io.github.stilelock.internal.driver;

import io.github.stilelock.internal.machine.Failure;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The threads for work that may block. Once they have ended, the caller runs tasks. */
final class Workers extends ThreadPoolExecutor {
  private static final int IDLE_THREAD_SECONDS = 5;

  private final Failure failure;

  /** The tasks of a failed client for which no thread could be started. They end its calls. */
  private final ConcurrentLinkedQueue<Runnable> postponed = new ConcurrentLinkedQueue<>();

  Workers(Failure failure) {
    super(
        0,
        Integer.MAX_VALUE,
        IDLE_THREAD_SECONDS,
        TimeUnit.SECONDS,
        new SynchronousQueue<>(),
        task -> Driver.daemon("stile-worker", task),
        (task, closedPool) -> task.run());
    this.failure = failure;
  }

  @Override
  public void execute(Runnable task) {
    try {
      super.execute(task);
    } catch (OutOfMemoryError noThread) {
      if (!failure.hasHappened()) {
        throw noThread;
      }
      postponed.add(task);
      if (isShutdown() && postponed.remove(task)) {
        task.run();
      }
    }
  }

  /** Only the {@link Breakdown} calls this, and again if it throws. */
  void startPostponed() {
    for (Runnable task = postponed.peek(); task != null; task = postponed.peek()) {
      super.execute(task);
      postponed.remove(task);
    }
  }
}
