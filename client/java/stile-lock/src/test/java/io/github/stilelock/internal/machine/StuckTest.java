package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.internal.driver.Driver;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Random;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Who is in the way, and the limit on a hold: SPEC.md 13.27 and 13.28. */
class StuckTest {
  private final World world = new World(1, 1000, 15_000);
  private final World.Server server = world.servers.get(0);

  private Acquire start(String key, boolean leads, long maxHoldMillis) {
    Acquire acquire =
        world.start(new Terms(key, Wire.NO_LIMIT, 30_000, 1, true, leads, "", maxHoldMillis));
    world.run(10);
    return acquire;
  }

  private Grant hold(boolean leads, long maxHoldMillis) {
    return start("door", leads, maxHoldMillis).result.getNow(null);
  }

  private List<String> warnings() {
    return world.machine.effects.logs.stream()
        .filter(entry -> entry.level() == Level.WARNING)
        .map(Effects.LogEntry::message)
        .toList();
  }

  @Test
  void tiedNoncesFitForCenturies() {
    long counter = Duration.ofDays(400 * 365).toSeconds() * 10_000_000;
    assertThat(Machine.tiedNonce(Driver.randomTie(), counter)).matches("[\\w-]{1,32}");
  }

  @Test
  void timeoutTellsWhoIsInTheWay() {
    server.answer("A", "T door held=10.75 waiting=3 by=ann");
    var error = (NotGrantedException) World.failure(start("door", false, Wire.NO_LIMIT).result);
    assertThat(error).hasMessageEndingWith("not granted in time: held by ann for 10 s, 3 waiting");
    assertThat(error.by()).hasValue("ann");
    assertThat(error.heldFor()).hasValue(Duration.ofMillis(10_750));
    assertThat(error.waiting()).hasValue(3);
  }

  /** A fuzzer. {@code -Drounds=9000000} tries more. */
  @Test
  void damagedHoldingIsSafeToShow() {
    var random = new Random(1);
    for (int round = Integer.getInteger("rounds", 5000); round > 0; round--) {
      var line = new StringBuilder("T door held=10.75 waiting=999999999 by=ann");
      int at = random.nextInt(line.length());
      line.replace(at, at + random.nextInt(3), Character.toString(random.nextInt(256)));
      assertThat(String.valueOf(Holding.parse(line.toString().split(" ")))).matches("[ -~]+");
    }
  }

  @ParameterizedTest
  @CsvSource({
    "7,ann,''",
    "101,ann,; the holder is this process",
    "101,me,; the holder is this process",
    "7,me,; the holder has the name of this process"
  })
  void longWaitWarnsOnceForEachKey(String token, String name, String remark) {
    hold(false, Wire.NO_LIMIT);
    server.ignore("A");
    server.answer("W", "W door " + token + " 20 1 held=10 waiting=0 by=" + name);
    start("chair", true, Wire.NO_LIMIT);
    start("door", false, Wire.NO_LIMIT);
    start("door", false, Wire.NO_LIMIT);
    world.run(9900);
    assertThat(warnings()).isEmpty();
    world.run(400);
    assertThat(warnings())
        .containsExactly(
            "acquire of \"door\": still waiting: held by " + name + " for 10 s" + remark);
    world.run(60_000);
    assertThat(server.received("W")).containsExactly("W door");
  }

  @Test
  void longWaitsAskAtMostTenQuestions() {
    server.ignore("AW");
    for (int key = 0; key < 15; key++) {
      start("door" + key, false, Wire.NO_LIMIT);
    }
    world.run(11_000);
    assertThat(server.received("W")).hasSize(10);
  }

  @ParameterizedTest
  @ValueSource(longs = {0, 6000})
  void maxHoldEndsTheRenewalAndLeavesTheReleaseToTheUser(long keepMillis) {
    server.on(
        "K", (connection, line) -> world.later(keepMillis, () -> world.say(connection, line)));
    Grant grant = hold(false, Terms.CLIENTS_MAX_HOLD);
    world.run(14_900);
    assertThat(grant.lost()).isNotDone();
    world.run(100);
    assertThat(grant.lost().getNow("")).contains("maxHold of 15 s");
    assertThat(warnings()).containsExactly(grant.lost().join());
    assertOnlyTheUserReleases(grant);
  }

  @Test
  void softBreakIsFollowedOnlyByTheUsersRelease() {
    server.answer("K", "E K door not-held");
    Grant grant = hold(false, Wire.NO_LIMIT);
    world.run(10_000);
    assertThat(grant.lost()).isDone();
    assertOnlyTheUserReleases(grant);
  }

  private void assertOnlyTheUserReleases(Grant grant) {
    world.run(12_000);
    assertThat(server.received("KR")).containsExactly("K door 101 30");
    var release = world.release(grant);
    world.run(10);
    assertThat(World.failure(release)).isInstanceOf(LeaseLostException.class);
    assertThat(server.received("R")).containsExactly("R door 101");
  }

  @Test
  void leaderHasOnlyItsOwnMaxHold() {
    Grant unlimited = hold(true, Terms.CLIENTS_MAX_HOLD);
    Grant limited = hold(true, 20_000);
    world.run(20_000);
    assertThat(unlimited.lost()).isNotDone();
    assertThat(limited.lost()).isDone();
  }

  @ParameterizedTest
  @CsvSource({"false,60000", "true,49880"})
  void limitOfAnAccountIsReportedInTimeAfterFewKeeps(boolean leads, long lostAfterMillis) {
    Grant grant = hold(leads, Wire.NO_LIMIT);
    long end = world.now + 60_000 * MILLISECOND;
    server.on(
        "K",
        (connection, line) -> {
          long lease = Math.min(30_000, (end - world.now) / MILLISECOND);
          world.say(connection, "K door 101 " + Wire.seconds(lease));
        });
    world.run(lostAfterMillis - 50);
    assertThat(grant.lost()).isNotDone();
    world.run(50);
    assertThat(grant.lost()).isDone();
    assertThat(server.received("KR")).hasSizeLessThanOrEqualTo(16);
  }
}
