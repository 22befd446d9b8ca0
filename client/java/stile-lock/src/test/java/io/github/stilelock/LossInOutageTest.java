package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.junit.jupiter.api.Test;

/** A lease that runs out in an outage is a loss, not an undelivered release: SPEC.md 13.28. */
class LossInOutageTest extends WithServer {
  private static final LockOptions BRIEF = DEFAULTS.withLease(Duration.ofSeconds(1));

  private final Queue<StileLock> held = new ConcurrentLinkedQueue<>();
  private final CompletableFuture<Void> workEnds = new CompletableFuture<>();

  /** Ignores the interrupt, so that the work itself succeeds. */
  private Void work(StileLock lock) {
    return startWork(lock).join();
  }

  private CompletableFuture<Void> startWork(StileLock lock) {
    held.add(lock);
    return workEnds;
  }

  /** Returns a call of each form, by its key. */
  private Map<String, Threads.Body<?>> calls() {
    var calls = new LinkedHashMap<String, Threads.Body<?>>();
    calls.put("call", () -> locks.callLocked("call", BRIEF, this::work));
    calls.put("free", () -> locks.runIfFree("free", BRIEF, this::work));
    calls.put(
        "all",
        () -> locks.callAllLocked(List.of("a", "b"), BRIEF, all -> work(all.locks().get("a"))));
    calls.put("once", () -> locks.runOnce("once", Every.hour(), BRIEF, this::work));
    calls.put(
        "async",
        () -> {
          CompletableFuture<Void> call = locks.callLockedAsync("async", BRIEF, this::startWork);
          throw call.handle((none, error) -> error).join();
        });
    calls.put(
        "close",
        () -> {
          try (StileLock lock = locks.acquire("close", BRIEF)) {
            return work(lock);
          }
        });
    calls.put(
        "release",
        () -> {
          StileLock lock = locks.acquire("release", BRIEF);
          work(lock);
          lock.release();
          return null;
        });
    calls.put(
        "view",
        () -> {
          LockView view = locks.asLock("view", BRIEF);
          view.lock();
          work(view.current());
          view.unlock();
          return null;
        });
    return calls;
  }

  @Test
  void everyBlockAndReleaseReportsTheLoss() throws Exception {
    var tasks = new LinkedHashMap<String, Threads.Task<?>>();
    for (var call : calls().entrySet()) {
      tasks.put(call.getKey(), Threads.start(call.getValue()));
    }
    // On a busy machine, a lock may be lost before its work begins.
    await().until(() -> held.size() + countEnded(tasks) == tasks.size());
    node.kill(0);
    await().until(() -> held.stream().allMatch(StileLock::isLost));
    workEnds.complete(null);
    for (var task : tasks.entrySet()) {
      assertThat(task.getValue().failure())
          .as(task.getKey())
          .isInstanceOf(LeaseLostException.class);
    }
  }

  private static long countEnded(Map<String, Threads.Task<?>> tasks) {
    return tasks.values().stream().filter(task -> task.result().isDone()).count();
  }
}
