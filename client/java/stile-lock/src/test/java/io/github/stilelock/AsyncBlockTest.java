package io.github.stilelock;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;

/** Work that ends with a future holds its lock until then, and no longer. */
class AsyncBlockTest extends WithServer {
  private record Running(StileLock lock, CompletableFuture<Void> work) {}

  @Test
  void racingCancellationsNeitherLeakNorFreeAKey() throws Exception {
    var random = new Random(1);
    var options = DEFAULTS.withLease(HOUR);
    Queue<Running> running = new ConcurrentLinkedQueue<>();
    var keys = new ArrayList<String>();
    for (int i = 0; i < 3000; i++) {
      keys.add("door" + i);
      var started = new CompletableFuture<Void>();
      CompletableFuture<Void> call =
          locks.callLockedAsync(
              keys.get(i),
              options,
              lock -> {
                var work = new CompletableFuture<Void>();
                running.add(new Running(lock, work));
                started.complete(null);
                return work;
              });
      if (i % 100 == 0) {
        started.join();
      } else if (i % 4 != 0) {
        LockSupport.parkNanos(random.nextInt(200_000));
      }
      assertThat(call.cancel(true)).isTrue();
    }
    assertThat(running).hasSizeGreaterThanOrEqualTo(30);

    // A key that stayed held would keep this waiting for an hour.
    var all =
        Threads.start(() -> {
          for (int i = 0; i < keys.size(); i += 500) {
            locks.acquireAll(keys.subList(i, i + 500), DEFAULTS).release();
          }
          return null;
        });
    await()
        .until(() -> {
          for (Running each = running.poll(); each != null; each = running.poll()) {
            assertThat(each.lock().isHeld()).isTrue();
            each.work().complete(null);
          }
          return all.result().isDone();
        });
    all.get();
  }

  @Test
  void cancelledCallLeavesTheQueue() throws Exception {
    StileLock blocker = locks.acquire("door");
    var ran = new CompletableFuture<Boolean>();
    locks.callLockedAsync("door", lock -> completedFuture(ran.complete(true))).cancel(true);
    blocker.release();
    assertThat(locks.callLockedAsync("door", lock -> completedFuture(lock.key())).get())
        .isEqualTo("door");
    assertThat(ran).isNotDone();
  }

  @Test
  void failureOfTheWorkReleasesAndWins() {
    var own = new IOException();
    assertThatThrownBy(locks.callLockedAsync("a", lock -> CompletableFuture.failedStage(own))::get)
        .cause()
        .isSameAs(own);
    assertThatThrownBy(
            locks.callLockedAsync("a", lock -> List.<CompletionStage<Void>>of().get(0))::get)
        .hasCauseInstanceOf(IndexOutOfBoundsException.class);
    assertThatThrownBy(locks.callLockedAsync("a", lock -> null)::get)
        .hasMessageContaining("returned null");
    awaitFree("a");
  }

  @Test
  void lossFailsTheFuture() throws Exception {
    var lock = new CompletableFuture<StileLock>();
    var work = new CompletableFuture<String>();
    CompletableFuture<String> call =
        locks.callLockedAsync(
            "door",
            granted -> {
              lock.complete(granted);
              return work;
            });
    lose(lock.get());
    assertThat(lock.get().isLost()).isTrue();
    assertThat(call).isNotDone();
    work.complete("late");
    assertThatThrownBy(call::get).hasCauseInstanceOf(LeaseLostException.class);
  }

  @Test
  void cancellingTheResultOfABlockingCallCancelsTheWorkAndReleases() throws Exception {
    var options = DEFAULTS.withLease(HOUR);
    var single = new CompletableFuture<String>();
    var several = new CompletableFuture<String>();
    var ifFree = new CompletableFuture<String>();
    var task = new FutureTask<>(() -> "done");
    locks.callLocked("single", options, lock -> single).cancel(true);
    locks.callAllLocked(List.of("a", "b"), options, group -> several).cancel(false);
    locks.callIfFree("free", options, lock -> ifFree).orElseThrow().cancel(true);
    locks.callLocked("task", options, lock -> task).cancel(true);
    assertThat(List.of(single, several, ifFree, task)).allMatch(Future::isCancelled);
    List.of("single", "a", "b", "free", "task").forEach(this::awaitFree);
  }

  @Test
  void blockingCallsHoldTheLockUntilAReturnedFutureIsDone() throws Exception {
    var work = new CompletableFuture<String>();
    var task = new FutureTask<>(() -> "done");
    CompletableFuture<String> plain = locks.callLocked("plain", lock -> work);
    locks.callLocked("timeout", lock -> work).completeExceptionally(new TimeoutException());
    locks.callLocked("minimal", lock -> work.minimalCompletionStage());
    locks.callAllLocked(List.of("a", "b"), DEFAULTS, group -> work);
    locks.callIfFree("free", DEFAULTS.withWait(HOUR), lock -> work);
    assertThat(locks.<Object, Exception>callLocked("task", lock -> task)).isSameAs(task);
    List<String> keys = List.of("plain", "timeout", "minimal", "a", "b", "free", "task");
    assertThat(keys).allMatch(node::isHeld);
    work.complete("done");
    task.run();
    assertThat(plain.get()).isEqualTo("done");
    keys.forEach(this::awaitFree);
    assertThat(locks.<Object, Exception>callLocked("plain", lock -> work)).isSameAs(work);
  }
}
