package io.github.stilelock;

import static java.util.concurrent.TimeUnit.SECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

/** A call that fails for any reason leaves no request and no lock behind: SPEC.md 13.6. */
class FailedCallTest extends WithServer {
  private static final long PATIENCE_SECONDS = 25;

  /** No lease ends during a test, so only a release can free a key. */
  private static final LockOptions LONG = DEFAULTS.withLease(HOUR);

  private final OutOfMemoryError error = new OutOfMemoryError("on purpose");
  private final AtomicBoolean hookFails = new AtomicBoolean(true);

  @AutoClose
  private final Stile hooked =
      Stile.builder(node.addresses()).retryFor(HOUR).onEvent(this::failAtGrant).connect();

  private void failAtGrant(StileEvent event) {
    if (hookFails.get() && event.kind() == StileEvent.Kind.WAIT && event.error() == null) {
      throw error;
    }
  }

  /** The client logs the error of a hook, so the call fails only if that fails too. */
  private void breakLogOfHook() throws ReflectiveOperationException {
    Object hook = Faults.field(Stile.class, "hook").get(hooked);
    Faults.field(Hook.class, "log").set(hook, null);
  }

  private void assertLeavesNoLock(ThrowingCallable call) {
    assertThatThrownBy(call).hasStackTraceContaining("Hook.emit");
    awaitFree("a");
    awaitFree("b");
  }

  @Test
  void errorBetweenGrantAndHandOutReleasesTheLock() throws Exception {
    breakLogOfHook();
    assertLeavesNoLock(() -> hooked.acquire("a", LONG));
    assertLeavesNoLock(() -> hooked.asLock("a", LONG).lock());
    assertLeavesNoLock(() -> hooked.runLocked("a", LONG, lock -> {}));
    assertLeavesNoLock(() -> hooked.runOnce("a", Every.of(HOUR), LONG, lock -> {}));
    assertLeavesNoLock(() -> hooked.acquireAll(List.of("a", "b"), LONG));
    assertLeavesNoLock(() -> hooked.acquireAsync("a", LONG).get(PATIENCE_SECONDS, SECONDS));
  }

  @Test
  void resumeThatFailsCanBeRepeated() throws Exception {
    breakLogOfHook();
    long token = locks.acquire("a", LONG).detach();
    assertThatThrownBy(() -> hooked.resume("a", token, LONG)).hasStackTraceContaining("Hook.emit");
    awaitFree("a#resumed-" + token);
    hookFails.set(false);
    hooked.resume("a", token, LONG).release();
  }

  /** Lets the client start so many more workers. Each worker runs one task. */
  private void limitThreads(Stile client, int threads) throws ReflectiveOperationException {
    ThreadPoolExecutor workers = workersOf(client);
    await().until(() -> workers.getActiveCount() == 0);
    workers.setKeepAliveTime(0, SECONDS);
    await().until(() -> workers.getPoolSize() == 0);
    var left = new AtomicInteger(threads);
    workers.setThreadFactory(task -> {
      if (left.getAndDecrement() <= 0) {
        throw error;
      }
      return new Thread(task);
    });
  }

  private void assertFailsWithError(Future<?> call) {
    assertThat(call).failsWithin(PATIENCE_SECONDS, SECONDS).withThrowableThat().withCause(error);
  }

  @Test
  void grantThatGetsNoThreadIsReleased() throws Exception {
    limitThreads(locks, 0);
    assertFailsWithError(locks.acquireAsync("a", LONG));
    awaitFree("a");
    locks.acquire("a", LONG).close();
  }

  @Test
  void workThatGetsNoThreadReleasesItsLock() throws Exception {
    StileLock holder = locks.acquire("a", LONG);
    limitThreads(locks, 1);
    var block = locks.callLockedAsync("a", LONG, lock -> new CompletableFuture<>());
    holder.close();
    assertFailsWithError(block);
    awaitFree("a");
  }

  @Test
  void resultThatGetsNoThreadStillArrives() throws Exception {
    var work = new CompletableFuture<String>();
    CompletableFuture<String> block = locks.callLocked("a", LONG, lock -> work);
    limitThreads(locks, 0);
    work.complete("done");
    assertThat(block.get(PATIENCE_SECONDS, SECONDS)).isEqualTo("done");
    awaitFree("a");
  }

  @Test
  void callerWaitsForAFutureThatGetsNoThread() throws Exception {
    var work = new FutureTask<>(() -> node.isHeld("a"));
    limitThreads(locks, 0);
    var block = Threads.start(() -> locks.callLocked("a", LONG, lock -> work));
    await().until(() -> node.isHeld("a"));
    await().until(() -> block.result().isDone() || isWaitingForWork(block.thread()));
    work.run();
    assertThat(block.get().get()).isTrue();
    awaitFree("a");
  }

  private static boolean isWaitingForWork(Thread thread) {
    return List.of(thread.getStackTrace()).toString().contains("FutureTask.get");
  }
}
