package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.stilelock.NoConnectionException;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.OnceResult;
import io.github.stilelock.StileException;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** SPEC.md 13.23, in virtual time. */
class OnceTest implements Once.Host {
  private static final Period MINUTE =
      new Period() {
        @Override
        public Instant until(Instant called) {
          return called.plus(SKEW).truncatedTo(ChronoUnit.MINUTES).plusSeconds(60);
        }

        @Override
        public Instant horizon(Instant called, Duration wait) {
          return called.plus(SKEW);
        }

        @Override
        public Duration longest() {
          return Duration.ofMinutes(1);
        }
      };

  private final World world = new World(1);
  private final World.Server server = world.servers.get(0);
  private final ModelServer table = new ModelServer(world, "job");
  private final List<String> warnings = new ArrayList<>();
  private final Random random = new Random(1);
  private final Map<Instant, Integer> successes = new HashMap<>();
  private final Map<String, Integer> outcomes = new HashMap<>();

  @Override
  public Instant now() {
    return Instant.EPOCH.plusNanos(world.now);
  }

  @Override
  public void warn(String text, String message) {
    warnings.add(message);
  }

  @Override
  public void sleep(Duration duration) {
    world.run(Wire.ceilMillis(duration.toNanos()));
  }

  @Override
  public <T> T await(CompletableFuture<T> future) {
    for (int step = 1; !future.isDone(); step = Math.min(2 * step, 100)) {
      world.run(step);
    }
    if (World.failure(future) instanceof RuntimeException e) {
      throw e;
    }
    return future.join();
  }

  private Once once() {
    var terms = new Terms("job", Wire.NO_LIMIT, 20_000, 1, true, false);
    return new Once(world.machine, command -> command.accept(world.now), this, terms, MINUTE);
  }

  @Test
  void exactlyOneSuccessInEachPeriod() throws InterruptedException {
    server.on("ARKCWF", this::receive);
    for (int minute = 1; minute <= 3000; minute++) {
      world.run(
          Math.max(0, minute * 60_000L - 4000 + random.nextInt(8000) - world.now / MILLISECOND));
      Instant until = MINUTE.until(now());
      call(true);
      call(true);
      while (!successes.containsKey(until)) {
        call(false);
      }
      assertThat(successes).containsEntry(until, 1);
    }
    assertThat(successes).hasSize(3000);
    assertThat(outcomes).containsOnlyKeys("Ran", "Skipped", "Busy", "error");
    assertThat(outcomes.values()).allMatch(count -> count > 50);
  }

  @ParameterizedTest
  @CsvSource({"1000, true", "6000, false"})
  void ridesOutARestartWithinItsWait(int outageMillis, boolean runs) throws InterruptedException {
    server.on("ARKCWF", table::receive);
    world.run(10);
    server.crash();
    world.run(10);
    world.later(outageMillis, server::recover);
    if (runs) {
      assertThat(once().claim()).isNull();
    } else {
      assertThatExceptionOfType(NoConnectionException.class).isThrownBy(once()::claim);
    }
  }

  @Test
  void recordThatIsSentAgainAsksForWhatIsLeftOfThePeriod() throws InterruptedException {
    server.on("ARKCW", table::receive);
    server.answer("F", "E F job no-active");
    Once once = once();
    assertThat(once.claim()).isNull();
    once.finish();
    world.run(15_000);
    List<String> copies = server.received("F");
    double seconds = Double.parseDouble(copies.get(copies.size() - 1).split(" ")[3]);
    assertThat(seconds).isBetween(44.0, 46.0);
  }

  /** SPEC.md 13.24. */
  @ParameterizedTest
  @CsvSource({"1000, true", "1000, false", "5100, false"})
  void ownReleasedLockIsNotBusy(long startMillis, boolean runs) throws InterruptedException {
    server.on("AKCWF", table::receive);
    server.answer("R", "E R job no-active");
    var terms = new Terms("job", Wire.NO_QUEUE, 20_000, 1, true, false);
    Acquire earlier = world.start(terms);
    world.run(10);
    world.release(earlier.result.join());
    world.run(startMillis);
    var once = new Once(world.machine, command -> command.accept(world.now), this, terms, MINUTE);
    if (runs) {
      world.later(500, () -> server.on("R", table::receive));
      assertThat(once.claim()).isNull();
    } else {
      assertThatExceptionOfType(NotGrantedException.class)
          .isThrownBy(once::claim)
          .matches(NotGrantedException::isUnserved);
    }
  }

  @Test
  void alignedPeriodIsComputedAnewWithTheKey() throws InterruptedException {
    server.on("ARKCWF", table::receive);
    world.run(54_000);
    // The key becomes free 4 s before the end of the minute.
    world.start(new Terms("job", Wire.NO_LIMIT, 2000, 1, false, false));
    world.run(10);
    Once once = once();
    assertThat(once.claim()).isNull();
    await(once.finish());
    assertThat(server.received("F").get(0)).contains("until=1970-01-01T00:02:00.000Z");
  }

  /** Loses requests and answers, and delivers copies much later. */
  private void receive(Conn connection, String line) {
    int fate = random.nextInt(30);
    if (fate != 0) {
      table.receive(connection, line);
    }
    if (fate < 2) {
      connection.fail("connection reset", world.now);
      if (!line.startsWith("A")) {
        world.later(random.nextInt(70_000), () -> table.receive(connection, line));
      }
    }
  }

  private void perhapsRestart() {
    if (!server.down && random.nextInt(8) == 0) {
      int millis = random.nextInt(8000); // Some outages outlast the wait.
      server.crash();
      table.extend(5L * millis);
      world.later(millis, () -> server.down = false);
    }
  }

  private void call(boolean troubled) throws InterruptedException {
    Instant until = MINUTE.until(now());
    Once once = once();
    if (troubled) {
      perhapsRestart();
    }
    try {
      OnceResult result = once.claim();
      if (result instanceof OnceResult.Skipped skipped) {
        assertThat(successes).containsKey(until);
        assertThat(skipped.until()).isEqualTo(until);
      } else if (result == null) {
        work(once, until, troubled);
      }
      outcomes.merge(result == null ? "Ran" : result.getClass().getSimpleName(), 1, Integer::sum);
    } catch (StileException e) {
      outcomes.merge("error", 1, Integer::sum);
      world.run(200);
    }
  }

  private void work(Once once, Instant until, boolean troubled) throws InterruptedException {
    if (troubled && random.nextInt(6) == 0) {
      call(false); // Another machine asks meanwhile.
      world.run(2000); // By now a renewal is under way.
    }
    if (troubled) {
      perhapsRestart();
    }
    if (troubled && random.nextInt(4) == 0) {
      await(world.release(once.grant()));
    } else {
      successes.merge(until, 1, Integer::sum);
      await(once.finish());
    }
  }

  private Once once(Duration period, long waitMillis) {
    var terms = new Terms("job", waitMillis, 20_000, 1, true, false);
    var fixed = new Period.Fixed(period);
    return new Once(world.machine, command -> command.accept(world.now), this, terms, fixed);
  }

  @Test
  void callerThatWaitsDoesNotShortenADuration() throws InterruptedException {
    server.on("ARKCWF", table::receive);
    var starts = new ArrayList<Instant>();
    while (starts.size() < 11) {
      Once once = once(Duration.ofSeconds(40), 20_000);
      if (once.claim() == null) {
        starts.add(now());
        await(once.finish());
      }
      world.run(1000);
    }
    assertThat(Duration.between(starts.get(0), starts.get(10)))
        .isBetween(Duration.ofMillis(399_900), Duration.ofMillis(400_100));
    assertThat(warnings).isEmpty();
  }

  @Test
  void durationStartsShortlyBeforeALateGrant() {
    Instant call = Instant.EPOCH;
    Instant grant = call.plusSeconds(4);
    assertThat(new Period.Fixed(Duration.ofSeconds(10)).untilAtGrant(call, call, grant))
        .isEqualTo(call.plusMillis(13_900));
    assertThat(new Period.Fixed(Duration.ofHours(1)).untilAtGrant(call, call, grant))
        .isEqualTo(call.plusSeconds(3603));
  }

  @Test
  void recordOfAFarOffClockIsReported() throws InterruptedException {
    String record = "once until=1970-01-01T00:01:00.000Z at=1970-01-01T00:00:00.000Z by=mars";
    for (int lease : List.of(31, 89, 29, 91)) {
      server.answer("W", "W job 7 " + lease + " 1 " + Wire.valueField(record));
      assertThat(once().claim()).isInstanceOf(OnceResult.Skipped.class);
    }
    assertThat(warnings).hasSize(1).allMatch(text -> text.contains("of mars is off by 3"));
    assertThat(warnings.get(0)).contains("has 29 s left"); // an outage explains the lease of 91 s
  }

  @Test
  void recordOfALongerPeriodIsAnErrorOnlyWhileItWouldSkipTheJob() throws InterruptedException {
    String record = "once until=1970-01-01T00:00:03.000Z at=1969-12-31T00:00:00.000Z by=ann";
    server.answer("W", "W job 7 3 1 " + Wire.valueField(record));
    assertThatThrownBy(once(Duration.ofMinutes(1), Wire.NO_QUEUE)::claim)
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContainingAll("longer period", "until 1970-01-01T00:00:03.000Z", "--token 7");
    assertThat(server.received("AR")).isEmpty();

    world.later(1000, () -> server.on("ARKCWF", table::receive));
    assertThat(once(Duration.ofMinutes(1), Wire.NO_LIMIT).claim()).isNull();
  }

  private void hold(long leaseMillis, boolean renews) {
    server.on("ARKCWF", table::receive);
    world.start(new Terms("job", Wire.NO_LIMIT, leaseMillis, 1, renews, false));
    world.run(10);
  }

  private double seconds() {
    return now().toEpochMilli() / 1000.0;
  }

  /** A wait of 0 is the default, and -1 tries once. */
  @ParameterizedTest
  @CsvSource({
    // period, wait, lease, renews, runs, end of the call
    "3600,    0,  30, false, true,  30",
    "3600,    0,  30, true,  false, 10",
    "3600,    0,   3, true,  false,  5",
    "3600,    0, 600, false, false, 60",
    "  41,    0,  30, false, false, 20.5",
    "   4,    0,  30, false, false,  2",
    "3600, 5000,  30, false, false,  5",
    "3600,   -1,  30, false, false,  0"
  })
  void defaultWaitLastsUntilASignOfLife(
      long period, long waitMillis, long lease, boolean renews, boolean runs, double end)
      throws InterruptedException {
    hold(lease * 1000, renews);
    double start = seconds();
    OnceResult result = once(Duration.ofSeconds(period), waitMillis).claim();
    assertThat(result).isEqualTo(runs ? null : new OnceResult.Busy());
    assertThat(seconds() - start).isBetween(end - 0.2, end + (renews ? 1.2 : 0.3));
    assertThat(warnings).isEmpty();
  }

  @Test
  void leaseThatAnOutageAddsIsNoSignOfLife() throws InterruptedException {
    hold(30_000, false);
    world.later(8000, () -> table.extend(7000));
    assertThat(once(Duration.ofHours(1), Wire.NO_LIMIT).claim()).isNull();
  }

  @Test
  void nextHolderIsASignOfLife() throws InterruptedException {
    hold(12_000, false);
    world.start(new Terms("job", Wire.NO_LIMIT, 2500, 1, false, false));
    assertThat(once(Duration.ofHours(1), Wire.NO_LIMIT).claim()).isEqualTo(new OnceResult.Busy());
  }

  @Test
  void extraWaitRidesOutAFailover() throws InterruptedException {
    hold(30_000, false);
    world.later(7500, () -> server.answer("A", "E A job no-active"));
    world.later(7500, () -> server.answer("W", "E W job no-active"));
    world.later(9500, () -> server.on("AW", table::receive));
    assertThat(once(Duration.ofHours(1), Wire.NO_LIMIT).claim()).isNull();
  }

  @Test
  void recordIsSentUntilTheLeaseEnds() throws InterruptedException {
    server.on("ARKCWF", table::receive);
    Once once = once();
    once.claim();
    server.answer("F", "E F job no-active");
    var recorded = once.finish();
    world.run(18_000);
    server.on("F", table::receive);
    world.run(1000);
    assertThat(recorded).isCompleted();
  }

  @Test
  void oldServersKeepTheKeyInstead() throws InterruptedException {
    server.answer("W", "E W job unknown-op");
    Once once = once();
    assertThat(once.claim()).isNull();
    await(once.finish());
    assertThat(server.received("KRF")).singleElement().asString().startsWith("K job 101 59.");

    server.answer("A", "T job");
    assertThat(once().claim()).isEqualTo(new OnceResult.Busy());
    server.ignore("A");
    assertThatThrownBy(once()::claim).isInstanceOf(NotGrantedException.class);
  }

  @Test
  void withoutReadersEachProbeHasItsOwnKey() throws InterruptedException {
    server.answer("H", "H 1 10.0.0.1:5625 keep,ping,hello,resume");
    server.resetConnections();
    world.run(5000);
    var terms = new Terms("job", Wire.NO_LIMIT, 20_000, 1, true, false);
    var hour = new Period.Fixed(Duration.ofHours(1));
    var once = new Once(world.machine, command -> command.accept(world.now), this, terms, hour);
    assertThat(once.claim()).isNull();
    once.checkMaximum();
    assertThat(server.received("A"))
        .map(line -> line.split(" ")[1])
        .containsExactly("job", "job#101");
  }

  @Test
  void nothingFollowsARecordThatIsNeverConfirmed() throws InterruptedException {
    server.answer("W", "E W job not-held");
    server.ignore("F");
    Once once = once();
    once.claim();
    var recorded = once.finish();
    world.run(30_000);
    world.release(once.grant());
    world.run(30_000);
    assertThat(recorded).isCompletedExceptionally();
    assertThat(server.received("KRF"))
        .singleElement()
        .asString()
        .matches("F job 101 59.\\d+ =once~`until=1970-01-01T00:01:00.000Z~`at=\\S{24}~`by=test");
  }
}
