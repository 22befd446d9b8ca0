package io.github.stilelock.internal.driver;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** Calls the user's logger or hook in order, on a thread that guards no lock: SPEC.md 13.34. */
public final class Queue extends ThreadPoolExecutor {
  /** Completes when all tasks that were queued so far have run. */
  volatile CompletableFuture<?> last = CompletableFuture.completedFuture(null);

  public Queue(String name) {
    super(0, 1, 0, TimeUnit.SECONDS, new LinkedBlockingQueue<>(), run -> Driver.daemon(name, run));
  }

  /** Starts the thread in advance, because the JVM may be out of threads when a lock is lost. */
  void start() {
    setCorePoolSize(1);
    prestartCoreThread();
  }

  /** Lets the thread end when the queue is empty. A later task gets a thread again. */
  void stop() {
    setCorePoolSize(0);
  }

  @Override
  public synchronized void execute(Runnable task) {
    last = CompletableFuture.runAsync(task, super::execute);
  }
}
