package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;

class StileLockTest extends WithServer {
  @Test
  void anyThreadMayCloseIt() throws Exception {
    StileLock lock = Threads.start(() -> locks.acquire("door")).get();
    lock.close();
    lock.close();
    assertThat(lock.isHeld()).isFalse();
    awaitFree("door");
  }

  @Test
  void interruptedThreadStillReleases() throws Exception {
    StileLock lock = locks.acquire("door");
    Thread.currentThread().interrupt();
    lock.close();
    assertThat(Thread.interrupted()).isTrue();
    awaitFree("door");
  }

  @Test
  void everyCallbackHearsOfALossEvenIfOthersFailOrBlock() throws Exception {
    StileLock lock = locks.acquire("door");
    var early = new CountDownLatch(1);
    var late = new CompletableFuture<Void>();
    lock.onLost(late::join);
    lock.onLost(early::countDown);
    lock.onLost(late::join);
    lock.onLost(() -> {
      throw new IllegalStateException("a bug in the callback");
    });
    lose(lock);
    early.await();
    locks.acquire("gate").release();
    lock.onLost(() -> late.complete(null));
    late.get();
    assertThatThrownBy(lock::close).isInstanceOf(LeaseLostException.class);
  }

  @Test
  void forgottenLockRunsOut() throws Exception {
    locks.acquire("door", DEFAULTS.withLease(Duration.ofSeconds(1)));
    collectUntilFree("door");
  }

  @Test
  void workThatOnlyListensForTheLossKeepsItsLock() throws Exception {
    LockOptions options = DEFAULTS.withLease(Duration.ofSeconds(3));
    var lost = new CountDownLatch(1);
    locks.acquire("door", options).onLost(lost::countDown);
    locks.acquireAll(List.of("a", "b"), options).onLost(lost::countDown);
    locks.acquire("forgotten", options);
    collectUntilFree("forgotten");
    assertThat(List.of("door", "a", "b")).allMatch(node::isHeld);
    assertThat(lost.getCount()).isOne();
  }

  private void collectUntilFree(String key) {
    await()
        .pollInterval(Duration.ofMillis(300))
        .until(() -> {
          System.gc();
          return !node.isHeld(key);
        });
  }

  @Test
  void closeDoesNotStallOnADeadServer() throws Exception {
    StileLock lock = locks.acquire("door");
    node.kill(0);
    long start = System.nanoTime();
    lock.close();
    assertThat(Duration.ofNanos(System.nanoTime() - start)).isLessThan(Duration.ofSeconds(5));
  }

  @Test
  void workNeverRunsWithoutTheLock() throws Exception {
    StileLock held = locks.acquire("door");
    var ran = new AtomicBoolean();
    assertThatThrownBy(() ->
            locks.runLocked("door", DEFAULTS.withWait(Duration.ofNanos(1)), lock -> ran.set(true)))
        .isInstanceOf(NotGrantedException.class);
    assertThat(ran).isFalse();
    held.close();
  }

  @Test
  void workDoesNotBeginUnderALostLock() throws Exception {
    StileLock lock = locks.acquire("door");
    var ran = new AtomicBoolean();
    lose(lock);
    assertThatThrownBy(() -> lock.runAndClose(lost -> ran.set(true)))
        .isInstanceOf(LeaseLostException.class);
    assertThat(ran).isFalse();
  }

  @Test
  void lossInterruptsTheWork() {
    LockedRunnable<Exception> work =
        lock -> {
          lose(lock);
          Thread.sleep(HOUR.toMillis());
        };
    assertThatThrownBy(() -> locks.runLocked("door", work)).isInstanceOf(LeaseLostException.class);
  }

  @Test
  void interruptOfALossDoesNotOutliveTheWork() {
    LockedRunnable<Exception> work =
        lock -> {
          lose(lock);
          while (!Thread.currentThread().isInterrupted()) {
            Thread.yield();
          }
        };
    assertThatThrownBy(() -> locks.runLocked("door", work)).isInstanceOf(LeaseLostException.class);
    assertThat(Thread.interrupted()).isFalse();
  }

  @Test
  void innerBlockDoesNotSwallowTheInterruptOfAnOuterOne() {
    try (var outer = new Interrupter()) {
      try (var inner = new Interrupter()) {
        inner.interrupt();
        outer.interrupt();
      }
      assertThat(Thread.currentThread().isInterrupted()).isTrue();
    }
    assertThat(Thread.interrupted()).isFalse();
  }

  @Test
  void exceptionOfTheWorkWins() {
    var own = new IOException("disk full");
    LockedRunnable<Exception> work =
        lock -> {
          lose(lock);
          throw own;
        };
    assertThatThrownBy(() -> locks.runLocked("door", work)).isSameAs(own);
    assertThat(own.getSuppressed()).singleElement().isInstanceOf(LeaseLostException.class);
  }

  @Test
  void detachedLockIsResumedByAnotherClient() throws Exception {
    long token = locks.callLocked("door", StileLock::detach);
    locks.close();
    try (Stile other = locks.newClient()) {
      StileLock lock = other.resume("door", token, DEFAULTS.withLease(HOUR));
      assertThat(lock.token()).isEqualTo(token);
      assertThat(lock.expiresIn()).isGreaterThan(Duration.ofMinutes(55));
      assertThatThrownBy(() -> other.resume("door", token)).hasMessageContaining("detach it");
      lock.release();
      assertThat(node.isHeld("door")).isFalse();
      assertThatThrownBy(() -> other.resume("door", token)).isInstanceOf(LeaseLostException.class);
    }
  }

  @Test
  void claimGetsTheLeaseOfItsLock() throws Exception {
    long token = locks.acquire("door").detach();
    StileLock lock = locks.resume("door", token);
    lock.keep(HOUR);
    assertThat(lock.expiresIn()).isGreaterThan(Duration.ofMinutes(55));
    node.breakLock("door#resumed-" + token);
    assertThatThrownBy(() -> lock.keep(HOUR)).isInstanceOf(LeaseLostException.class);
    assertThatThrownBy(lock::close).hasMessageContaining("another caller");
    assertThat(node.isHeld("door")).isTrue();
  }

  @Test
  void lostLockCannotBeDetached() throws Exception {
    StileLock lock = locks.acquire("door");
    lose(lock);
    assertThatThrownBy(lock::detach).isInstanceOf(LeaseLostException.class);
  }
}
