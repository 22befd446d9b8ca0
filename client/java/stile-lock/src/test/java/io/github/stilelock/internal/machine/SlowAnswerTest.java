package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.NotGrantedException;
import io.github.stilelock.OnceResult;
import io.github.stilelock.StileException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;

/** A call that skips work waits for its answer, which takes 300 ms here: SPEC.md 13.7. */
class SlowAnswerTest implements Once.Host {
  enum Form {
    IF_FREE,
    IF_FREE_WITH_SHARE,
    ONCE,
    ONCE_WITH_SHARE,
    ONCE_WITHOUT_VALUES
  }

  enum Outcome {
    RAN,
    BUSY,
    ERROR
  }

  private final World world = new World(1);
  private final World.Server server = world.servers.get(0);
  private final ModelServer table = new ModelServer(world, "job");

  SlowAnswerTest() {
    server.on("ARKCWF", table::receive);
    world.latencyMillis = 150;
  }

  @Override
  public Instant now() {
    return Instant.EPOCH.plusNanos(world.now);
  }

  @Override
  public void warn(String text, String message) {}

  @Override
  public void sleep(Duration duration) {
    world.run(Wire.ceilMillis(duration.toNanos()));
  }

  @Override
  public <T> T await(CompletableFuture<T> future) {
    while (!future.isDone()) {
      assertThat(now()).isBefore(Instant.EPOCH.plusSeconds(60));
      world.run(1);
    }
    if (World.failure(future) instanceof RuntimeException e) {
      throw e;
    }
    return future.join();
  }

  private static Terms terms(long waitMillis, int share) {
    return new Terms(
        "job", waitMillis == 0 ? Wire.NO_QUEUE : waitMillis, 60_000, share, false, false);
  }

  private Outcome call(Form form, long waitMillis) throws InterruptedException {
    if (form == Form.ONCE_WITHOUT_VALUES) {
      server.answer("W", "E W job unknown-op");
    }
    try {
      return switch (form) {
        case IF_FREE -> outcomeOf(world.start(terms(waitMillis, 1).ifFree()));
        case IF_FREE_WITH_SHARE -> outcomeOf(world.start(terms(waitMillis, 2).ifFree()));
        case ONCE, ONCE_WITHOUT_VALUES -> once(terms(waitMillis, 1));
        case ONCE_WITH_SHARE -> once(terms(waitMillis, 2));
      };
    } catch (StileException e) {
      return Outcome.ERROR;
    }
  }

  private Outcome outcomeOf(Acquire acquire) {
    try {
      await(acquire.result);
      return Outcome.RAN;
    } catch (NotGrantedException e) {
      return e.isUnserved() ? Outcome.ERROR : Outcome.BUSY;
    }
  }

  private Outcome once(Terms terms) throws InterruptedException {
    var hour = new Period.Fixed(Duration.ofHours(1));
    var once = new Once(world.machine, command -> command.accept(world.now), this, terms, hour);
    OnceResult result = once.claim();
    return result == null ? Outcome.RAN : Outcome.BUSY;
  }

  static List<Arguments> calls() {
    var calls = new ArrayList<Arguments>();
    for (Form form : Form.values()) {
      for (long waitMillis : List.of(0, 50, 400, 1000, 2200)) {
        calls.add(Arguments.of(form, waitMillis, Outcome.RAN));
        calls.add(Arguments.of(form, waitMillis, Outcome.BUSY));
      }
    }
    return calls;
  }

  @ParameterizedTest
  @MethodSource("calls")
  void workIsSkippedOnlyIfTheKeyIsBusy(Form form, long waitMillis, Outcome expected)
      throws InterruptedException {
    if (expected == Outcome.BUSY) {
      await(world.start(terms(5000, 1)).result);
    }
    assertThat(call(form, waitMillis)).isEqualTo(expected);
    assertThat(server.received("C")).isEmpty();
  }

  @ParameterizedTest
  @CsvSource({"0, 0", "50, 50", "50, 0"})
  void callsOfOneClientShareASemaphore(long firstWaitMillis, long secondWaitMillis) {
    server.recover(); // It grants every request.
    Acquire first = world.start(terms(firstWaitMillis, 2).ifFree());
    world.run(10);
    Acquire second = world.start(terms(secondWaitMillis, 2).ifFree());
    assertThat(outcomeOf(first)).isEqualTo(Outcome.RAN);
    assertThat(outcomeOf(second)).isEqualTo(Outcome.RAN);
  }

  /** The connection is silent from 1.2 s to 1.3 s, and the limit falls into that time. */
  @Test
  void requestOnASilentConnectionIsAwaited() {
    await(world.start(terms(5000, 1)).result);
    server.dropsDials = true;
    server.connections.get(1).fail("connection reset", world.now);
    assertThat(outcomeOf(world.start(terms(1250, 1).ifFree()))).isEqualTo(Outcome.BUSY);
  }

  @Test
  void confirmationOfALateGrantIsAwaited() {
    var shortLease = new Terms("job", 50, 500, 1, false, false);
    assertThat(outcomeOf(world.start(shortLease.ifFree()))).isEqualTo(Outcome.RAN);
    assertThat(server.received("K")).hasSize(1);
  }

  @ParameterizedTest
  @CsvSource({"1, 201", "50, 250"})
  void ordinaryAcquireKeepsItsLimit(long waitMillis, long endMillis) {
    long start = world.now;
    assertThat(outcomeOf(world.start(terms(waitMillis, 1)))).isEqualTo(Outcome.ERROR);
    assertThat(world.now - start).isEqualTo(endMillis * MILLISECOND);
  }

  @ParameterizedTest
  @CsvSource({
    "IF_FREE,         50,    only pings, 10000",
    "IF_FREE,         20000, only pings, 21000",
    "IF_FREE,         50,    frozen,     1250",
    "IF_FREE,         1000,  frozen,     2000",
    "IF_FREE,         400,   no-active,  400",
    "ONCE,            0,     only pings, 13300",
    "ONCE,            0,     no-active,  10010",
    "ONCE_WITH_SHARE, 0,     no-active,  10000",
    "ONCE_WITH_SHARE, 50,    only pings, 10000"
  })
  void outageEndsTheCallWithAnError(Form form, long waitMillis, String outage, long maxMillis)
      throws InterruptedException {
    world.latencyMillis = 1;
    switch (outage) {
      case "only pings" -> server.ignore("A");
      case "frozen" -> server.frozenUntil = world.now + 100 * Timers.SECOND;
      default -> server.answer("A", "E A job no-active");
    }
    long start = world.now;
    assertThat(call(form, waitMillis)).isEqualTo(Outcome.ERROR);
    assertThat(world.now - start).isLessThanOrEqualTo(maxMillis * MILLISECOND);
  }

  @Test
  void jobWithShareAndWithoutWaitRidesOutFrozenNode() throws InterruptedException {
    world.latencyMillis = 1;
    server.frozenUntil = world.now + 7 * Timers.SECOND;
    assertThat(once(terms(0, 100))).isEqualTo(Outcome.RAN);
  }
}
