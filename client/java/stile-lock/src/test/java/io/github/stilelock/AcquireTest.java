package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import java.lang.ref.Reference;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.Test;

class AcquireTest extends WithServer {
  private long counter;

  @Test
  void excludesOtherThreadsWithRisingTokens() throws Exception {
    var tokens = new ArrayList<Long>();
    var tasks = new ArrayList<Threads.Task<?>>();
    // More virtual threads than the connections have room for.
    int threads = Boolean.getBoolean("stile.virtual") ? 3000 : 100;
    LockedCallable<Long, RuntimeException> increment =
        lock -> {
          long before = counter;
          tokens.add(lock.token());
          Thread.yield();
          return counter = before + 1;
        };
    for (int i = 0; i < threads; i++) {
      tasks.add(Threads.start(() -> locks.callLocked("tür", increment)));
    }
    for (var task : tasks) {
      task.get();
    }
    assertThat(counter).isEqualTo(threads);
    assertThat(tokens).isSorted().doesNotHaveDuplicates();
  }

  @Test
  void zeroWaitTriesOnce() throws Exception {
    StileLock held =
        await().until(() -> served(() -> locks.tryAcquire("door")), Optional::isPresent).get();
    assertThat(served(() -> locks.tryAcquire("door"))).isEmpty();
    assertThat(served(() -> locks.tryAcquire("door", DEFAULTS))).isEmpty();
    assertThatThrownBy(() -> locks.acquire("door", Duration.ZERO))
        .isInstanceOf(NotGrantedException.class)
        .hasStackTraceContaining("zeroWaitTriesOnce");
    held.close();
  }

  @Test
  void tryAcquireDoesNotMistakeAnOutageForAHolder() {
    node.kill(0);
    assertThatThrownBy(() -> locks.tryAcquire("door"))
        .isInstanceOf(StileException.class)
        .hasMessageContaining(node.addresses());
  }

  @Test
  void interruptEndsAWaitAndLeavesNothing() throws Exception {
    StileLock held = locks.acquire("door");
    var waiter = Threads.start(() -> locks.acquire("door")).waiting();
    waiter.thread().interrupt();
    assertThat(waiter.failure()).isInstanceOf(InterruptedException.class);
    held.release();
    awaitFree("door");
  }

  @Test
  void futureThatTimesOutLeavesNothing() throws Exception {
    StileLock held = locks.acquire("door");
    var future = locks.acquireAsync("door", DEFAULTS).orTimeout(20, TimeUnit.MILLISECONDS);
    assertThatThrownBy(future::get).hasCauseInstanceOf(TimeoutException.class);
    held.releaseAsync().get();
    awaitFree("door");
  }

  @Test
  void cancelledAcquiresLeaveNeitherLocksNorMemory() throws Exception {
    var keys = new ArrayList<Reference<?>>();
    for (int i = 0; i < 10_000; i++) {
      String key = "k" + i % 10;
      var future = locks.acquireAsync(key, DEFAULTS.withLease(HOUR));
      if (!future.cancel(true)) {
        future.join().close();
      }
      keys.add(new WeakReference<>(key)); // Every part of a call refers to its key.
    }
    for (int i = 0; i < 10; i++) {
      locks.acquire("k" + i).close(); // Queues behind all cancelled acquires.
    }
    await()
        .pollInterval(Duration.ofMillis(300))
        .until(() -> {
          System.gc();
          return keys.stream().allMatch(reference -> reference.refersTo(null));
        });
  }

  @Test
  void dependentStageMayBlock() throws Exception {
    StileLock held = locks.acquire("door");
    var closed =
        locks.acquireAsync("door", DEFAULTS).thenAccept(lock -> lock.releaseAsync().join());
    held.release();
    closed.get();
    assertThat(node.isHeld("door")).isFalse();
  }

  @Test
  void permitsAndReadersShareAKey() throws Exception {
    try (var permit = locks.acquire("door", DEFAULTS.withShare(2));
        var reader = locks.acquire("door", DEFAULTS.shared())) {
      assertThat(List.of(permit, reader)).allMatch(StileLock::isShared);
      assertThat(served(() -> locks.tryAcquire("door", DEFAULTS.shared()))).isEmpty();
    }
  }

  @Test
  void onlyABlockThatSkipsWaitsForARestart() throws Exception {
    node.kill(0);
    var block = Threads.start(() -> locks.runIfFree("door", lock -> {})).waiting();
    assertThatThrownBy(() -> locks.tryAcquire("gate")).isInstanceOf(NotGrantedException.class);
    node.start(0);
    assertThat(block.get()).isTrue();
  }

  @Test
  void closingTheClientEndsCallsAndLosesLocks() throws Exception {
    StileLock held = locks.acquire("door");
    var waiter = locks.acquireAsync("door", DEFAULTS);
    locks.close();
    assertThatThrownBy(waiter::get).hasCauseInstanceOf(ClientClosedException.class);
    assertThatThrownBy(locks.acquireAsync("gate", DEFAULTS)::get)
        .hasCauseInstanceOf(ClientClosedException.class);
    assertThat(locks.isConnected()).isFalse();
    assertThat(node.isHeld("door")).as("its work may still run").isTrue();
    assertThatThrownBy(held::close).isInstanceOf(LeaseLostException.class);
    awaitFree("door");
    await().until(() -> clientThreads().isEmpty());
    await().until(workersOf(locks)::isTerminated);
  }

  @Test
  void manyLocksNeedOnlyAFewDaemonThreads() throws Exception {
    for (int i = 0; i < 200; i++) {
      locks.acquire("k" + i).onLost(() -> {});
    }
    ThreadPoolExecutor workers = workersOf(locks);
    await()
        .untilAsserted(
            () -> assertThat(clientThreads().size() + workers.getPoolSize()).isBetween(1, 4));
    assertThat(clientThreads()).isNotEmpty().allMatch(Thread::isDaemon);
    assertThat(workers.submit(Thread::currentThread).get().isDaemon()).isTrue();
  }
}
