package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Locks that end after their client was closed: SPEC.md 13.31. */
class ClosingTest extends WithServer {
  private static final LockOptions LONG = DEFAULTS.withLease(HOUR);
  private static final Duration PATIENCE = Duration.ofSeconds(25);

  private final Semaphore working = new Semaphore(0);
  private final CompletableFuture<Void> workEnds = new CompletableFuture<>();

  /** Ignores the interrupt, as a computation does. */
  private Void work() {
    working.release();
    return workEnds.join();
  }

  private CompletableFuture<Void> startWork() {
    working.release();
    return workEnds;
  }

  /** Returns a call of each form, by its key. */
  private Map<String, Threads.Body<?>> blocks() {
    var blocks = new LinkedHashMap<String, Threads.Body<?>>();
    blocks.put("call", () -> locks.callLocked("call", LONG, lock -> work()));
    blocks.put("free", () -> locks.runIfFree("free", LONG.withWait(HOUR), lock -> work()));
    blocks.put("group", () -> locks.callAllLocked(List.of("a", "group"), LONG, all -> work()));
    blocks.put("once", () -> locks.runOnce("once", Every.of(HOUR), LONG, lock -> work()));
    blocks.put(
        "permit", () -> locks.runOnce("permit", Every.of(HOUR), LONG.withShare(2), lock -> work()));
    blocks.put("async", () -> unwrap(locks.callLockedAsync("async", LONG, lock -> startWork())));
    blocks.put(
        "try",
        () -> {
          StileLock lock = locks.acquire("try", LONG);
          try (lock) {
            return work();
          }
        });
    blocks.put(
        "release",
        () -> {
          StileLock lock = locks.acquire("release", LONG);
          work();
          lock.release();
          return null;
        });
    blocks.put(
        "view",
        () -> {
          LockView view = locks.asLock("view", LONG);
          view.lock();
          work();
          view.unlock();
          return null;
        });
    return blocks;
  }

  private static Void unwrap(CompletableFuture<Void> call) throws Throwable {
    Throwable failure = call.handle((none, error) -> error).join();
    if (failure != null) {
      throw failure;
    }
    return null;
  }

  @Test
  void everyBlockKeepsItsKeyUntilItEndsAndThenReportsTheLoss() throws Exception {
    var calls = new LinkedHashMap<String, Threads.Task<?>>();
    for (var block : blocks().entrySet()) {
      calls.put(block.getKey(), Threads.start(block.getValue()));
    }
    var leader =
        Threads.start(() -> {
          locks.lead("lead", LONG, term -> work());
          return null;
        });
    working.acquire(calls.size() + 1);
    locks.close();
    assertThat(calls.keySet()).allMatch(node::isHeld);
    assertThat(node.isHeld("lead")).isTrue();

    workEnds.complete(null);
    for (var call : calls.entrySet()) {
      assertThat(call.getValue().failure())
          .as(call.getKey())
          .isInstanceOf(LeaseLostException.class);
      awaitFree(call.getKey());
    }
    assertThat(calls.get("once").failure()).hasMessageStartingWith("the job ran, but");
    assertThat(leader.failure()).isNull();
    awaitFree("lead");
    awaitFree("a");
  }

  @Test
  void releaseAfterStillSetsItsDelay() throws Exception {
    StileLock lock = locks.acquire("door", LONG);
    locks.close();
    assertThatThrownBy(() -> lock.keep(HOUR)).isInstanceOf(LeaseLostException.class);
    assertThatThrownBy(() -> lock.releaseAfter(Duration.ofMillis(1)))
        .isInstanceOf(LeaseLostException.class);
    awaitFree("door");
  }

  @Test
  void lossIsReportedAlthoughNoServerAnswers() throws Exception {
    try (var silent = new IgnoringNode("R")) {
      Stile client = Stile.builder(silent.address()).retryFor(HOUR).connect();
      StileLock lock = client.acquire("door");
      client.close();
      assertThatThrownBy(lock::close).hasMessageEndingWith("the client was closed");
      assertThat(silent.ignored).succeedsWithin(PATIENCE).isEqualTo("R door 1");
    }
  }

  @Test
  void lifelineIsResetWhenTheLastLockIsGone() throws Exception {
    try (var fake = new IgnoringNode("none")) {
      Stile client =
          Stile.builder(fake.address())
              .retryFor(HOUR)
              .connectTimeout(PATIENCE)
              .freeAfterExit(Duration.ZERO)
              .connect();
      await().until(() -> fake.ties.size() == 2);
      StileLock first = client.acquire("first");
      StileLock last = client.acquire("last");
      client.close();
      assertThatThrownBy(first::release).isInstanceOf(LeaseLostException.class);
      assertThat(fake.lifelineWasReset).isNotDone();
      assertThatThrownBy(last::release).isInstanceOf(LeaseLostException.class);
      assertThat(fake.lifelineWasReset).succeedsWithin(PATIENCE).isEqualTo(true);
    }
  }

  /** Needs a moment to stop after the interrupt, as a rollback does. */
  private Void workUntilInterrupted() throws InterruptedException {
    working.release();
    try {
      Thread.sleep(HOUR.toMillis());
    } catch (InterruptedException e) {
      Thread.sleep(50);
      workEnds.complete(null);
    }
    return null;
  }

  @ParameterizedTest
  @ValueSource(strings = {"call", "run", "free", "group", "once"})
  void closingWaitsForABlockThatItInterrupts(String form) throws Exception {
    LockedRunnable<RuntimeException> work = lock -> workUntilInterrupted();
    var block =
        Threads.start(() ->
            switch (form) {
              case "call" -> locks.callLocked("door", LONG, lock -> workUntilInterrupted());
              case "free" -> locks.runIfFree("door", LONG, work);
              case "group" ->
                  locks.callAllLocked(List.of("a", "door"), LONG, all -> workUntilInterrupted());
              case "once" -> locks.runOnce("door", Every.of(HOUR), LONG, work);
              default -> {
                locks.runLocked("door", LONG, work);
                yield null;
              }
            });
    working.acquire();
    long start = System.nanoTime();
    locks.close();
    // A busy machine can use up the second.
    boolean gaveUp = System.nanoTime() - start >= Duration.ofSeconds(1).toNanos();
    assertThat(gaveUp || (workEnds.isDone() && !node.isHeld("door"))).isTrue();
    assertThat(block.failure()).isInstanceOf(LeaseLostException.class);
    awaitFree("door");
  }

  @Test
  void lockWhoseDetachHasFailedIsStillReleased() throws Exception {
    StileLock lock = locks.acquire("door", LONG);
    locks.close();
    assertThatThrownBy(lock::detach).isInstanceOf(LeaseLostException.class);
    assertThat(node.isHeld("door")).isTrue();
    assertThatThrownBy(lock::close).isInstanceOf(LeaseLostException.class);
    awaitFree("door");
  }

  /** Holds a key with a client of its own. The key says from where the client is closed. */
  private Void closeFrom(String key) throws InterruptedException {
    var client = new AtomicReference<Stile>();
    var closed = new CompletableFuture<Void>();
    Runnable close =
        () -> {
          client.get().close();
          closed.complete(null);
        };
    StileBuilder builder = Stile.builder(node.addresses()).retryFor(HOUR);
    builder.onEvent(event -> {
      if (event.kind().name().equals(key)) {
        close.run();
      }
    });
    client.set(builder.connect());
    boolean lostFirst = key.equals("onLost") || key.equals("LOSS");
    LockOptions options = lostFirst ? LONG.withMaxHold(Duration.ofMillis(50)) : LONG;
    StileLock lock = client.get().acquire(key, options);
    switch (key) {
      case "onLost" -> lock.onLost(close);
      case "stage" -> lock.keepAsync(HOUR).thenRun(close);
      case "interrupted" -> {
        Thread.currentThread().interrupt();
        close.run();
        assertThat(Thread.interrupted()).isTrue();
      }
      case "block" ->
          assertThatThrownBy(() -> client.get().runLocked("inner", LONG, inner -> close.run()))
              .isInstanceOf(LeaseLostException.class);
      default -> {}
    }
    assertThat(closed).succeedsWithin(PATIENCE);
    assertThatThrownBy(lock::close).isInstanceOf(LeaseLostException.class);
    client.get().close();
    return null;
  }

  @Test
  void clientMayBeClosedFromItsOwnCallbacksAndBlocks() throws Exception {
    var calls = new LinkedHashMap<String, Threads.Task<?>>();
    for (String key : List.of("WAIT", "LOSS", "onLost", "stage", "interrupted", "block")) {
      calls.put(key, Threads.start(() -> closeFrom(key)));
    }
    for (var call : calls.entrySet()) {
      assertThat(call.getValue().failure()).as(call.getKey()).isNull();
      awaitFree(call.getKey());
    }
    awaitFree("inner");
  }
}
