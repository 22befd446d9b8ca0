package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class LeadAndOnceTest extends WithServer {
  private final BlockingQueue<StileLock> runs = new LinkedBlockingQueue<>();

  private Void lead() throws InterruptedException {
    locks.lead(
        "boss",
        term -> {
          runs.add(term);
          Thread.sleep(HOUR.toMillis());
        });
    return null;
  }

  @Test
  void leaderJoinsTheQueueAgainUntilTheClientCloses() throws Exception {
    var leader = Threads.start(this::lead);
    StileLock first = runs.take();
    lose(first);
    assertThat(runs.take().token()).isGreaterThan(first.token());
    locks.close();
    assertThat(leader.failure()).isNull();
  }

  @Test
  void interruptedLeaderResigns() throws Exception {
    var leader = Threads.start(this::lead);
    runs.take();
    leader.thread().interrupt();
    assertThat(leader.failure()).isInstanceOf(InterruptedException.class);
    awaitFree("boss");
  }

  @Test
  void wrappedInterruptEndsTheLeadership() {
    LockedRunnable<Exception> work =
        term -> {
          throw new IllegalStateException(new InterruptedException());
        };
    assertThatThrownBy(() -> locks.lead("boss", work)).isInstanceOf(InterruptedException.class);
  }

  @Test
  void loggerGetsTheExceptionOfALeadersWork() throws Exception {
    var log = new Warnings();
    var failure = new IllegalStateException("the work failed", new ArithmeticException());
    LockedRunnable<Exception> work =
        term -> {
          throw log.errors.isEmpty() ? failure : new InterruptedException();
        };
    try (Stile client = Stile.builder(node.addresses()).retryFor(HOUR).logger(log).connect()) {
      assertThatThrownBy(() -> client.lead("boss", work)).isInstanceOf(InterruptedException.class);
    }
    assertThat(log.errors).contains(failure);
  }

  @Test
  void readLocksAreRefused() {
    assertThatThrownBy(() -> locks.runOnce("job", Every.of(HOUR), DEFAULTS.shared(), runs::add))
        .hasMessageContaining("every machine");
    assertThatThrownBy(() -> locks.lead("boss", DEFAULTS.shared(), runs::add))
        .hasMessageContaining("every machine");
  }

  @Test
  void pauseGrowsWhileTermsAreShort() {
    var backoff = new LeaderBackoff();
    assertThat(Stream.generate(() -> backoff.millisAfterTerm(Duration.ZERO)).limit(11).toList())
        .startsWith(100L, 200L)
        .endsWith(30_000L, 30_000L);
    assertThat(backoff.millisAfterFailedAcquire()).isEqualTo(3000);
    assertThat(backoff.millisAfterTerm(HOUR)).isEqualTo(100);
  }

  @Test
  void onceHoldsTheKeyForThePeriod() throws Exception {
    var every = Every.of(Duration.ofDays(1));
    assertThat(locks.runOnce("job", every, runs::add)).isEqualTo(new OnceResult.Ran());
    var now = DEFAULTS.withWait(Duration.ZERO);
    assertThat(served(() -> locks.runOnce("job", every, now, runs::add)))
        .isInstanceOf(OnceResult.Skipped.class);
    locks.close();
    assertThat(runs).hasSize(1);
    assertThat(node.isHeld("job")).isTrue();
  }

  @Test
  void onceLooksForAServerForLongerThanItsWait() throws Exception {
    node.kill(0);
    var job =
        Threads.start(() ->
                locks.runOnce("job", Every.of(HOUR), DEFAULTS.withWait(Duration.ZERO), runs::add))
            .waiting();
    await().during(Duration.ofMillis(600)).until(() -> !job.result().isDone());
  }

  @Test
  void onceLetsTheNextTryAfterAFailure() throws Exception {
    assertThatThrownBy(() -> locks.runOnce("job", Every.of(HOUR), lock -> Integer.parseInt("x")))
        .isInstanceOf(NumberFormatException.class);
    assertThat(locks.runOnce("job", Every.of(HOUR), runs::add)).isEqualTo(new OnceResult.Ran());
  }

  @Test
  void interruptedJobIsNotDone() throws Exception {
    assertThatThrownBy(
            () -> locks.runOnce("job", Every.of(HOUR), lock -> Thread.currentThread().interrupt()))
        .isInstanceOf(InterruptedException.class);
    assertThat(locks.runOnce("job", Every.of(HOUR), runs::add)).isEqualTo(new OnceResult.Ran());
  }

  @Test
  void jobWithoutItsRecordSaysSo() {
    List<LockedRunnable<Exception>> jobs =
        List.of(
            lock -> node.breakLock("job"),
            lock -> {
              node.breakLock("job");
              lock.keepAsync(HOUR).exceptionally(error -> null).join();
            });
    for (LockedRunnable<Exception> job : jobs) {
      assertThatThrownBy(() -> locks.runOnce("job", Every.of(HOUR), job))
          .isInstanceOf(LeaseLostException.class)
          .hasMessageStartingWith("the job ran, but that is not recorded");
    }
  }

  @Test
  void onceRefusesAPeriodThatTheServerWouldShorten() {
    assertThatThrownBy(() -> locks.runOnce("job", Every.of(Duration.ofDays(373)), runs::add))
        .hasMessageContaining("--max-lease");
    assertThat(runs).isEmpty();
    awaitFree("job");
  }

  @Test
  void runOnceTellsRanSkippedAndBusyApart() throws Exception {
    var every = Every.of(HOUR);
    var now = DEFAULTS.withWait(Duration.ZERO);
    Instant start = Instant.now().minusMillis(1);
    LockedRunnable<Exception> work =
        lock ->
            assertThat(locks.runOnce("job", every, now, runs::add))
                .isEqualTo(new OnceResult.Busy());
    assertThat(locks.runOnce("job", every, work)).isEqualTo(new OnceResult.Ran());
    var skipped = (OnceResult.Skipped) locks.runOnce("job", every, runs::add);
    assertThat(skipped.by()).isEqualTo(DefaultName.VALUE);
    assertThat(skipped.at()).isBetween(start, Instant.now());
    assertThat(skipped.until()).isBetween(start.plus(HOUR), Instant.now().plus(HOUR));
    assertThat(runs).isEmpty();
  }

  @Test
  void onceWithPermitsRunsOnceForEach() throws Exception {
    var two = DEFAULTS.withShare(2).withWait(Duration.ofMillis(200));
    for (int i = 0; i < 3; i++) {
      locks.runOnce("job", Every.of(HOUR), two, runs::add);
    }
    assertThat(runs).hasSize(2);
  }
}
