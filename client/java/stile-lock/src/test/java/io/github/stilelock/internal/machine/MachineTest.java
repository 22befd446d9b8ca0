package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.SECOND;
import static io.github.stilelock.internal.machine.World.failure;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.NoActiveException;
import io.github.stilelock.NoConnectionException;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.internal.driver.Handle;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Rules that take too long, or too many calls, for the conformance suite, and those it cannot see.
 */
class MachineTest {
  private static final long HOUR = 3_600_000;

  private final World world = new World(2);
  private final World.Server first = world.servers.get(0);
  private final World.Server second = world.servers.get(1);

  private Acquire acquire(String key, long waitMillis) {
    return world.start(new Terms(key, waitMillis, 30_000, 1, true, false));
  }

  private Grant hold() {
    return granted(acquire("door", Wire.NO_LIMIT));
  }

  private Grant granted(Acquire acquire) {
    world.run(10);
    assertThat(acquire.result).isCompleted();
    return acquire.result.join();
  }

  private Keep keep(Grant grant, long millis, Keep.Purpose purpose) {
    var keep = new Keep(world.machine, grant, millis, purpose);
    grant.keep(keep, world.now);
    return keep;
  }

  private static boolean isUnserved(Acquire acquire) {
    return ((NotGrantedException) failure(acquire.result)).isUnserved();
  }

  @Test
  void renewsAfterEachThirdOfTheLeaseUntilTheRelease() {
    Grant grant = hold();
    world.run(HOUR);
    var release = world.release(grant);
    world.run(HOUR);
    assertThat(first.received("KR")).hasSize(361).endsWith("K door 101 30", "R door 101");
    assertThat(release).isCompleted();
    assertThat(grant.lost()).isNotDone();
  }

  @Test
  void renewalMovesToAnotherServer() {
    Grant grant = hold();
    first.ignore("HKP");
    world.run(60_000);
    assertThat(second.received("K")).isNotEmpty();
    assertThat(grant.lost()).isNotDone();
  }

  @Test
  void lockIsLostWhenItsLeaseEndsAndStaysLost() {
    Grant grant = hold();
    first.ignore("K");
    world.run(29_689);
    assertThat(grant.lost()).isNotDone();
    world.run(1);
    assertThat(grant.lost()).isDone();

    world.say(first.connections.get(0), "K door 101 30");
    world.run(HOUR);
    assertThat(first.received("AKR")).containsExactly("A door 0 30 n1", "K door 101 30");
  }

  @Test
  void pausedProgramDoesNotRenewAnEndedLease() {
    Grant grant = hold();
    world.now += 31 * SECOND;
    assertThat(grant.remaining(world.now)).isZero();
    world.run(10);
    assertThat(grant.lost()).isDone();
    assertThat(first.received("K")).isEmpty();
  }

  @Test
  void nobodyWaitsForTheReleaseOfALostLock() {
    Grant grant = hold();
    world.servers.forEach(World.Server::crash);
    world.run(30_000);
    var release = world.release(grant);
    world.run(0);
    assertThat(failure(release)).isInstanceOf(LeaseLostException.class);
  }

  @Test
  void leaderIsToldWhileAThirdOfTheLeaseIsLeft() {
    Grant grant = granted(world.start(new Terms("door", 0, 9000, 1, true, true)));
    world.servers.forEach(World.Server::crash);
    world.run(5899);
    assertThat(grant.lost()).isNotDone();
    world.run(1);
    assertThat(grant.lost()).isDone();

    first.recover();
    world.run(1000);
    assertThat(first.received("K")).as("keeps the next leader out").hasSize(1);
    assertThat(grant.remaining(world.now)).isZero();
  }

  @Test
  void closingClientWaitsForItsLeaderToResign() {
    Grant grant = granted(world.start(new Terms("door", 0, 9000, 1, true, true)));
    world.machine.close(world.now);
    world.run(500);
    assertThat(grant.lost()).isDone();
    assertThat(world.machine.mayEndClosing()).isFalse();

    world.release(grant);
    world.run(10);
    assertThat(first.received("R")).hasSize(1);
    assertThat(world.machine.isDrained()).isTrue();
  }

  @Test
  void forgottenLockRunsOutWithAWarning() {
    Grant grant = hold();
    grant.renewFor(new Handle(null));
    world.run(30_000);
    assertThat(first.received("KR")).isEmpty();
    assertThat(grant.lost()).isDone();
    assertThat(world.machine.effects.logs)
        .anyMatch(entry -> entry.message().contains("without being closed"));
  }

  @Test
  void finalLeaseIsNeitherRenewedNorReleased() {
    Grant grant = hold();
    keep(grant, HOUR, Keep.Purpose.FINAL);
    world.run(2 * HOUR);
    assertThat(first.received("KR")).containsExactly("K door 101 3600");
    assertThat(grant.lost()).isNotDone();
  }

  @Test
  void finalLeaseOutlivesTheClose() {
    Grant grant = hold();
    keep(grant, 30_000, Keep.Purpose.AUTOMATIC);
    Keep last = keep(grant, HOUR, Keep.Purpose.FINAL);
    world.machine.close(world.now);
    world.run(10);
    assertThat(last.result).isCompleted();
    assertThat(first.received("KR")).endsWith("K door 101 3600");
  }

  @Test
  void finalLeaseMayEndBeforeItIsConfirmed() {
    Grant grant = hold();
    Keep keep = keep(grant, 1, Keep.Purpose.FINAL);
    world.run(10);
    assertThat(keep.result).isCompleted();
    assertThat(grant.lost()).isNotDone();
  }

  @Test
  void unansweredShortKeepLimitsLaterLeases() {
    Grant grant = hold();
    first.ignore("K");
    keep(grant, 3000, Keep.Purpose.MANUAL);
    world.run(10);
    first.crash();
    keep(grant, 30_000, Keep.Purpose.MANUAL);
    world.run(10_000);
    assertThat(grant.remaining(world.now)).isBetween(SECOND, 3 * SECOND);
    assertThat(second.received("K")).hasSizeLessThan(15);
  }

  @Test
  void acquireThatWaitedAnHourRidesOutAFailover() {
    first.ignore("A");
    second.answer("A", "E A door no-active");
    Acquire acquire = acquire("door", Wire.NO_LIMIT);
    world.run(HOUR);
    first.crash();
    world.run(9000);
    second.recover();
    world.run(250);
    assertThat(acquire.result).isCompleted();
    assertThat(second.received("A")).containsOnly("A door 0 30 n1");
  }

  @Test
  void acquireGivesUpAfterTenSecondsWithoutAnActiveServer() {
    first.crash();
    second.answer("A", "E A door no-active");
    Acquire acquire = acquire("door", Wire.NO_LIMIT);
    world.run(10_010);
    assertThat(failure(acquire.result))
        .isInstanceOf(NoActiveException.class)
        .hasMessageContainingAll("1:5625: connection refused", "2:5625: answered no-active");
  }

  @Test
  void timeoutTellsATakenKeyFromAMissingAnswer() {
    first.answer("A", "T door");
    second.ignore("A");
    Acquire taken = acquire("door", Wire.NO_QUEUE);
    world.run(10);
    Acquire unanswered = acquire("door", Wire.NO_QUEUE);
    world.run(2000);
    assertThat(isUnserved(taken)).isFalse();
    assertThat(isUnserved(unanswered)).isTrue();
  }

  @Test
  void grantThatCrossesAnInterruptIsReleased() {
    Acquire acquire = acquire("door", Wire.NO_LIMIT);
    granted(acquire);
    acquire.abandon(world.now);
    world.run(HOUR);
    assertThat(first.received("KR")).containsExactly("R door 101");
  }

  @Test
  void grantAfterAnUndeliveredCancelIsReleased() {
    world.servers.forEach(server -> server.ignore("AC"));
    acquire("door", Wire.NO_LIMIT).abandon(world.now);
    world.run(6000);
    world.say(first.connections.get(0), "A door 7 30");
    world.run(10);
    assertThat(first.received("R")).containsExactly("R door 7");
  }

  @Test
  void unlistedAddressIsDroppedThirtySecondsAfterItServed() {
    World.Server unlisted = world.servers.get(2);
    first.answer("A", "M A door " + unlisted.address);
    second.crash();
    world.release(hold());
    world.run(HOUR);
    unlisted.crash();
    world.run(29_999);
    assertThat(world.machine.pool.endpoints).hasSize(3);
    world.run(1);
    assertThat(world.machine.pool.endpoints).hasSize(2);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {"127.0.0.9:1", "[::1]:1", "[::ffff:127.0.0.1]:1", "LocalHost.:1", "[::]:1", "a:0"})
  void refusesRedirectsThatCannotLeadToAServer(String address) {
    first.answer("A", "M A door " + address);
    hold();
    assertThat(world.machine.pool.endpoints).hasSize(2);
  }

  private List<Acquire> acquireMany() {
    return IntStream.range(0, 10_000).mapToObj(i -> acquire("k" + i, Wire.NO_LIMIT)).toList();
  }

  @Test
  void moreLocksThanConnectionsHaveRoomForAreRenewedAndReleased() {
    List<Acquire> acquires = acquireMany();
    world.run(31_000);
    var releases =
        acquires.stream().map(acquire -> world.release(acquire.result.getNow(null))).toList();
    world.run(50);
    assertThat(releases).allMatch(release -> release.isDone() && failure(release) == null);
  }

  @Test
  void acquiresThatWaitForRoomFailWhenAllServersDie() {
    List<Acquire> acquires = acquireMany();
    world.servers.forEach(World.Server::crash);
    world.run(10_300);
    assertThat(acquires)
        .allMatch(acquire -> failure(acquire.result) instanceof NoConnectionException);
  }

  @Test
  void waitersOfOneKeyLeaveRoomForOtherKeys() {
    world.servers.forEach(server -> server.ignore("A"));
    IntStream.range(0, 2100).forEach(i -> acquire("door", Wire.NO_LIMIT));
    acquire("second", Wire.NO_LIMIT);
    world.run(10);
    assertThat(world.servers.stream().flatMap(server -> server.received("A").stream()))
        .anyMatch(line -> line.startsWith("A second "));
  }

  @Test
  void acquireWithoutRoomDoesNotClaimThatItsKeyIsTaken() {
    world.servers.forEach(server -> server.ignore("A"));
    world.lookupMillis = 1000;
    acquireMany();
    Acquire acquire = acquire("free", Wire.NO_QUEUE);
    world.run(200);
    assertThat(isUnserved(acquire)).isTrue();
  }
}
