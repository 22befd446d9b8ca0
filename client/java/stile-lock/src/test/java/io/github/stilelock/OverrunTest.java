package io.github.stilelock;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.internal.driver.Driver;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Delayed;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Work that goes on after the loss of its lock gets one warning: SPEC.md 13.32. */
class OverrunTest extends WithServer {
  private static final LockOptions LONG = DEFAULTS.withLease(HOUR);

  private final Warnings log = new Warnings();
  private final CompletableFuture<StileLock> begun = new CompletableFuture<>();
  private final Semaphore mayEnd = new Semaphore(0);
  private final AtomicInteger interrupts = new AtomicInteger();
  private Driver driver;

  @AutoClose
  private final Stile client = Stile.builder(node.addresses()).retryFor(HOUR).logger(log).connect();

  private interface Call {
    void run() throws Exception;
  }

  @BeforeEach
  void findDriver() throws ReflectiveOperationException {
    driver = Faults.driverOf(client);
  }

  @AfterEach
  void endWork() {
    mayEnd.release();
  }

  private void swallowInterrupts(StileLock lock) {
    begun.complete(lock);
    while (true) {
      try {
        mayEnd.acquire();
        return;
      } catch (InterruptedException e) {
        interrupts.incrementAndGet();
      }
    }
  }

  private Threads.Task<Void> start(Call call) throws Exception {
    Threads.Task<Void> task =
        Threads.start(() -> {
          call.run();
          return null;
        });
    begun.get();
    return task;
  }

  private Threads.Task<Void> startBlock(LockOptions options) throws Exception {
    return start(() -> client.runLocked("door", options, this::swallowInterrupts));
  }

  /** Runs the timers of the next 5 seconds, and returns all warnings of an overrun so far. */
  private List<String> warningsAfterFiveSeconds() {
    for (Runnable timer : driver.overrun().getQueue()) {
      assertThat(((Delayed) timer).getDelay(MILLISECONDS)).isLessThanOrEqualTo(5000);
      timer.run();
      driver.overrun().remove(timer);
    }
    String last = "the last line at " + System.nanoTime();
    driver.log().add(Level.WARNING, last, null);
    await().until(() -> log.messages.contains(last));
    return log.messages.stream()
        .filter(line -> line.contains("still runs after the loss of its lock"))
        .toList();
  }

  private void assertWarnsOnce() {
    await().until(() -> !warningsAfterFiveSeconds().isEmpty());
    assertThat(warningsAfterFiveSeconds()).singleElement().asString().contains("\"door\"");
  }

  @Test
  void blockIsInterruptedOnceAndGetsOneWarning() throws Exception {
    var block = startBlock(LONG);
    assertThat(warningsAfterFiveSeconds()).isEmpty();
    lose(begun.get());
    await().until(() -> interrupts.get() == 1);
    assertWarnsOnce();
    mayEnd.release();
    assertThat(block.failure()).isInstanceOf(LeaseLostException.class);
    assertThat(interrupts).hasValue(1);
  }

  @Test
  void leader() throws Exception {
    start(() -> client.lead("door", LONG, this::swallowInterrupts));
    lose(begun.get());
    assertWarnsOnce();
    client.close();
  }

  @Test
  void job() throws Exception {
    start(() -> client.runOnce("door", Every.of(HOUR), LONG, this::swallowInterrupts));
    lose(begun.get());
    assertWarnsOnce();
  }

  @Test
  void blockWithSeveralKeysGetsOneWarning() throws Exception {
    var other = new CompletableFuture<StileLock>();
    LockGroup.Work<Void, RuntimeException> work =
        group -> {
          other.complete(group.locks().get("a"));
          swallowInterrupts(group.locks().get("door"));
          return null;
        };
    start(() -> client.callAllLocked(List.of("a", "door"), LONG, work));
    lose(begun.get());
    assertWarnsOnce();
    lose(other.get());
    assertWarnsOnce();
  }

  @Test
  void asynchronousBlock() throws Exception {
    var work = new CompletableFuture<Void>();
    client.callLockedAsync("door", LONG, lock -> begun.complete(lock) ? work : null);
    lose(begun.get());
    assertWarnsOnce();
    work.complete(null);
  }

  @Test
  void futureOfABlock() throws Exception {
    var work = new CompletableFuture<Void>();
    client.callLocked("door", LONG, lock -> begun.complete(lock) ? work : null);
    lose(begun.get());
    assertWarnsOnce();
    work.complete(null);
  }

  @Test
  void threadThatHoldsAView() throws Exception {
    LockView view = client.asLock("door", LONG);
    view.lock();
    lose(view.current());
    assertWarnsOnce();
    assertThatThrownBy(view::unlock).isInstanceOf(LeaseLostException.class);
  }

  @Test
  void maxHold() throws Exception {
    startBlock(LONG.withMaxHold(Duration.ofSeconds(1)));
    assertWarnsOnce();
  }

  @Test
  void releaseByToken() throws Exception {
    startBlock(LONG);
    client.release("door", begun.get().token());
    assertWarnsOnce();
  }

  @Test
  void failedClient() throws Exception {
    startBlock(LONG);
    driver.execute(now -> {
      throw new IllegalStateException("on purpose");
    });
    assertWarnsOnce();
  }

  @Test
  void closedClientWarnsAlsoAfterItsOwnThreadHasEnded() throws Exception {
    locks.close();
    startBlock(DEFAULTS.withLease(Duration.ofSeconds(2)));
    client.close();
    await().until(() -> driver.workers().isShutdown());
    assertWarnsOnce();
    await().untilAsserted(() -> assertThat(clientThreads()).isEmpty());
  }

  @Test
  void workThatEndsInTimeLeavesNoTimerAndNoThread() throws Exception {
    locks.close();
    var block = startBlock(LONG);
    lose(begun.get());
    await().until(() -> !driver.overrun().getQueue().isEmpty());
    assertThat(clientThreads()).allMatch(Thread::isDaemon);
    mayEnd.release();
    assertThat(block.failure()).isInstanceOf(LeaseLostException.class);
    await().until(() -> driver.overrun().getQueue().isEmpty());
    assertThat(driver.overrun().getCompletedTaskCount()).isZero();
    assertThat(warningsAfterFiveSeconds()).isEmpty();
    client.close();
    await().untilAsserted(() -> assertThat(clientThreads()).isEmpty());
  }

  @Test
  void lockWithoutKnownWorkGetsNoWarning() throws Exception {
    StileLock plain = client.acquire("plain", LONG);
    lose(plain);

    LockView view = client.asLock("view", LONG);
    var owner =
        Threads.start(() -> {
          view.lock();
          return view.current();
        });
    owner.thread().join();
    lose(owner.get());

    var work = new CompletableFuture<Void>();
    client.callLockedAsync("released", LONG, lock -> begun.complete(lock) ? work : null);
    lose(begun.get());
    assertThatThrownBy(begun.get()::close).isInstanceOf(LeaseLostException.class);

    client.runLocked(
        "detached",
        LONG,
        lock -> {
          lock.detach();
          client.close();
          assertThat(warningsAfterFiveSeconds()).isEmpty();
        });
    work.complete(null);
  }
}
