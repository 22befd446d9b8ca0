package io.github.stilelock;

import static java.util.concurrent.TimeUnit.SECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.testing.BusyPool;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ForkJoinPool.ForkJoinWorkerThreadFactory;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

/** A wait runs no other task of a pool, and the pool goes on meanwhile: SPEC.md 13.6. */
class PoolTest extends WithServer {
  private static final long PATIENCE_SECONDS = 25;
  private static final ForkJoinWorkerThreadFactory THREADS =
      ForkJoinPool.defaultForkJoinWorkerThreadFactory;

  @AutoClose("shutdownNow")
  private ForkJoinPool pool = new ForkJoinPool(1);

  private interface Call {
    void run() throws Exception;
  }

  private Map<String, Call> calls() {
    var calls = new LinkedHashMap<String, Call>();
    calls.put("runLocked", () -> locks.runLocked("a", lock -> lock.keep(HOUR)));
    calls.put("runIfFree", () -> locks.runIfFree("a", lock -> {}));
    calls.put("runOnce", () -> locks.runOnce("job", Every.of(HOUR), lock -> {}));
    calls.put("callAllLocked", () -> locks.callAllLocked(List.of("a", "b"), DEFAULTS, all -> 0));
    calls.put("release", () -> locks.acquire("a").release());
    calls.put("releaseAfter", () -> locks.acquire("a").releaseAfter(Duration.ofMillis(1)));
    calls.put("resume", () -> locks.resume("a", locks.acquire("a").detach()).close());
    calls.put("release by token", () -> locks.release("a", locks.acquire("a").token()));
    calls.put("watch", () -> locks.watch("a").next());
    calls.put("asLock", this::lockAndUnlock);
    calls.put("connect, lead and close", this::leadUntilClosed);
    calls.put("the test server", () -> node.isHeld("a"));
    return calls;
  }

  private void lockAndUnlock() {
    LockView view = locks.asLock("a");
    view.lock();
    view.unlock();
  }

  private void leadUntilClosed() throws InterruptedException {
    Stile client = locks.newClient();
    client.lead(
        "leader",
        term -> {
          term.release();
          client.close();
        });
  }

  @Test
  void noCallRunsAnotherTask() throws Exception {
    var guilty = new ArrayList<String>();
    for (ForkJoinPool each : List.of(ForkJoinPool.commonPool(), pool)) {
      for (Map.Entry<String, Call> call : calls().entrySet()) {
        Callable<Call> callable =
            () -> {
              call.getValue().run();
              return null;
            };
        if (BusyPool.runsOtherTask(each, callable)) {
          guilty.add(call.getKey());
        }
      }
    }
    assertThat(guilty).isEmpty();
  }

  private void count(AtomicInteger counter) {
    try {
      locks.runLocked("counter", lock -> counter.set(counter.get() + 1));
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  @Test
  void tasksInTheQueueOfOneThreadShareAKey() throws Exception {
    var counter = new AtomicInteger();
    CompletableFuture.supplyAsync(() ->
            IntStream.range(0, 20)
                .mapToObj(i -> CompletableFuture.runAsync(() -> count(counter)))
                .toArray(CompletableFuture<?>[]::new))
        .thenCompose(CompletableFuture::allOf)
        .get(PATIENCE_SECONDS, SECONDS);
    IntStream.range(0, 20).parallel().forEach(i -> count(counter));
    assertThat(counter).hasValue(40);
  }

  /** Returns when a thread of the pool waits for the key. */
  private FutureTask<StileLock> waitInPool(Callable<StileLock> acquire) {
    var thread = new AtomicReference<Thread>();
    var waiter =
        new FutureTask<>(() -> {
          thread.set(Thread.currentThread());
          return acquire.call();
        });
    pool.execute(waiter);
    await().until(() -> waiter.isDone() || isBlocked(thread.get()));
    return waiter;
  }

  private static boolean isBlocked(Thread thread) {
    return thread != null && thread.getState().name().endsWith("WAITING");
  }

  @Test
  void poolGetsASpareThread() throws Exception {
    StileLock holder = locks.acquire("door");
    FutureTask<StileLock> waiter = waitInPool(() -> locks.acquire("door"));
    pool.execute(holder::close);
    waiter.get(PATIENCE_SECONDS, SECONDS).close();
  }

  private void assertWaitsWithoutSpareThread() throws Exception {
    StileLock holder = locks.acquire("door");
    FutureTask<StileLock> waiter = waitInPool(() -> locks.acquire("door"));
    holder.close();
    waiter.get(PATIENCE_SECONDS, SECONDS).close();
    awaitFree("door");
  }

  @Test
  void callWaitsIfThePoolIsAtItsLimit() throws Exception {
    pool = new ForkJoinPool(1, THREADS, null, false, 1, 1, 1, null, 60, SECONDS);
    assertWaitsWithoutSpareThread();
  }

  @Test
  void callWaitsIfThePoolCanStartNoThread() throws Exception {
    var hasThread = new AtomicBoolean();
    ForkJoinWorkerThreadFactory onlyOne =
        owner -> {
          if (hasThread.getAndSet(true)) {
            throw new OutOfMemoryError("unable to create native thread");
          }
          return THREADS.newThread(owner);
        };
    pool = new ForkJoinPool(1, onlyOne, null, false);
    assertWaitsWithoutSpareThread();
  }

  @Test
  void stoppingPoolEndsOnlyAnInterruptibleWait() throws Exception {
    pool = new ForkJoinPool(2);
    StileLock holder = locks.acquire("door");
    FutureTask<StileLock> interruptible = waitInPool(() -> locks.acquire("door"));
    var thread = new AtomicReference<Thread>();
    FutureTask<StileLock> uninterruptible =
        waitInPool(() -> {
          thread.set(Thread.currentThread());
          LockView view = locks.asLock("door");
          view.lock();
          assertThat(Thread.currentThread().isInterrupted()).isTrue();
          return view.current();
        });
    pool.shutdownNow();
    assertThat(interruptible)
        .failsWithin(PATIENCE_SECONDS, SECONDS)
        .withThrowableThat()
        .withCauseInstanceOf(InterruptedException.class);
    // The other thread takes its interrupt and blocks again, instead of spinning.
    await()
        .atMost(PATIENCE_SECONDS, SECONDS)
        .until(() -> !thread.get().isInterrupted() && isBlocked(thread.get()));
    holder.close();
    uninterruptible.get(PATIENCE_SECONDS, SECONDS).close();
    awaitFree("door");
  }
}
