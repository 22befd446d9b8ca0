package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** When a block may end before the answer: SPEC.md 13.24. */
class FastReleaseTest {
  private final World world = new World(2);
  private final World.Server first = world.servers.get(0);
  private final World.Server second = world.servers.get(1);

  private Grant hold(String key, long leaseMillis) {
    Acquire acquire = world.start(new Terms(key, Wire.NO_LIMIT, leaseMillis, 1, false, false));
    world.run(10);
    return acquire.result.getNow(null);
  }

  private CompletableFuture<Void> endBlock(Grant grant) {
    var blockEnd = new CompletableFuture<Void>();
    Release.fast(grant, grant.newRelease(), blockEnd, world.now);
    world.run(1);
    return blockEnd;
  }

  private void renew(Grant grant) {
    grant.keep(new Keep(world.machine, grant, 30_000, Keep.Purpose.MANUAL), world.now);
    world.run(10);
  }

  @Test
  void blockWaitsIfTheLastAnswerIsOlderThanASecond() {
    Grant fresh = hold("door", 30_000);
    Grant old = hold("gate", 30_000);
    world.run(950);
    assertThat(endBlock(fresh)).isCompleted();
    world.run(50);
    assertThat(endBlock(old)).isNotDone();
  }

  @Test
  void blockEndsOnceTheReleaseIsWrittenWhichIsStillResent() {
    Grant grant = hold("door", 30_000);
    first.ignore("R");
    world.socketsFull = true;
    var blockEnd = endBlock(grant);
    world.run(100);
    assertThat(blockEnd).isNotDone();
    grant.connection().flushed();
    world.run(1);
    assertThat(blockEnd).isCompleted();
    assertThat(world.machine.unawaited).isOne();
    first.crash();
    world.run(100);
    assertThat(second.received("R")).containsExactly("R door 101");
    assertThat(world.machine.unawaited).isZero();
    assertThat(world.machine.releases).isEmpty();
  }

  @Test
  void failureThatOvertakesTheEndOfTheBlockIsNotRaised() {
    Grant grant = hold("door", 30_000);
    first.answer("R", "E R door not-held");
    var blockEnd = new CompletableFuture<Void>();
    Delivery release = grant.newRelease();
    release.forwardResult(blockEnd);
    Release.fast(grant, release, blockEnd, world.now);
    world.socketsFull = true;
    world.run(1);
    grant.connection().flushed();
    world.machine.effects.completions.clear(); // The thread that took them has not run them yet.
    world.run(10);
    assertThat(release.result).isCompletedExceptionally();
    assertThat(blockEnd).isCompleted();
  }

  @Test
  void blockWaitsInTheLastSecondOfTheLease() {
    assertThat(endBlock(hold("door", 1100))).isCompleted();
    assertThat(endBlock(hold("gate", 1000))).isNotDone();
  }

  @ParameterizedTest
  @ValueSource(strings = {"lost", "silent", "redirected"})
  void blockWaitsAfterAMishapOfAnyConnection(String mishap) {
    Grant grant = hold("door", 30_000);
    switch (mishap) {
      case "lost" -> second.crash();
      case "silent" -> second.ignore("AP");
      default -> second.answer("A", "M A gate " + first.address);
    }
    hold("gate", 30_000);
    world.run(1500);
    renew(grant);
    assertThat(endBlock(grant)).isNotDone();
    assertThat(endBlock(hold("later", 30_000))).isCompleted();
  }

  @Test
  void addressThatStaysDownIsNoMishap() {
    second.crash();
    Grant grant = hold("door", 30_000);
    world.run(10_000);
    renew(grant);
    assertThat(endBlock(grant)).isCompleted();
  }
}
