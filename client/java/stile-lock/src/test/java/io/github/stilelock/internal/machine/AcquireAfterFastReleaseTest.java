package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.NotGrantedException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The client's own released lock never refuses its next acquire: SPEC.md 13.24. */
class AcquireAfterFastReleaseTest {
  private final World world = new World(2);
  private final World.Server first = world.servers.get(0);
  private final World.Server second = world.servers.get(1);
  private final ModelServer table = new ModelServer(world, "door");

  private static Terms terms(String key, long waitMillis) {
    return new Terms(key, waitMillis, 30_000, 1, false, false);
  }

  private Grant hold() {
    first.on("ARC", table::receive);
    second.on("ARC", table::receive);
    Acquire acquire = world.start(terms("door", Wire.NO_LIMIT));
    world.run(10);
    return acquire.result.join();
  }

  private void endBlock(Grant grant) {
    Delivery release = grant.newRelease();
    Release.fast(grant, release, new CompletableFuture<>(), world.now);
    world.run(0);
    assertThat(release.isUnawaited()).isTrue();
  }

  /** The role has moved, and the new active server takes its time for a release. */
  private void handOff() {
    first.on(
        "ARC",
        (connection, line) -> world.say(connection, "M " + line.substring(0, 7) + second.address));
    second.on("R", (connection, line) -> world.later(600, () -> table.receive(connection, line)));
  }

  private void assertNotGranted(Acquire acquire, boolean unserved) {
    assertThat(World.failure(acquire.result))
        .isInstanceOfSatisfying(
            NotGrantedException.class, e -> assertThat(e.isUnserved()).isEqualTo(unserved));
  }

  @ParameterizedTest
  @ValueSource(longs = {Wire.NO_QUEUE, 100})
  void callTriesOnceMoreAfterARedirectedRelease(long waitMillis) {
    Grant grant = hold();
    handOff();
    endBlock(grant);
    Acquire acquire = world.start(terms("door", waitMillis));
    world.run(1000);
    assertThat(acquire.result).isCompleted();
    assertThat(second.received("A")).hasSize(2).endsWith("A door -1 30 n3");
  }

  @Test
  void callForSeveralKeysTriesOnceMore() {
    Grant grant = hold();
    first.on("R", (connection, line) -> world.say(connection, "E R door no-active"));
    endBlock(grant);
    var batch = new Several(world.machine, List.of(terms("door", Wire.NO_QUEUE)));
    batch.start(world.now);
    world.run(1000);
    assertThat(batch.result().join().get(0).result).isCompleted();
  }

  @Test
  void callThatEndsByItsOwnClockTriesOnceMore() {
    Grant grant = hold();
    first.ignore("ARCP");
    endBlock(grant);
    Acquire acquire = world.start(terms("door", Wire.NO_QUEUE));
    world.run(5000);
    assertThat(acquire.result).isCompleted();
    assertThat(acquire.result.join().token).isEqualTo(table.token());
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void otherHolderRefusesTheCall(boolean redirected) {
    Grant grant = hold();
    if (redirected) {
      handOff();
    }
    (redirected ? second : first).answer("A", "T door");
    endBlock(grant);
    Acquire acquire = world.start(terms("door", Wire.NO_QUEUE));
    world.run(1000);
    assertNotGranted(acquire, false);
    assertThat(first.received("A")).hasSize(2);
    assertThat(second.received("A")).hasSize(redirected ? 2 : 0);
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void abandonedGrantDoesNotRefuseTheSecondTry(boolean cancelArrives) {
    Grant grant = hold();
    first.answer("R", "E R door no-active");
    for (World.Server server : List.of(first, second)) {
      server.answer("C", "E C door no-active");
      server.on("A", (from, line) -> world.later(250, () -> table.receive(from, line)));
    }
    endBlock(grant);
    Acquire acquire = world.start(terms("door", 1));
    world.run(100);
    // A second try at 200 ms would be read just after the first.
    for (World.Server server : List.of(first, second)) {
      server.on("A", (from, line) -> world.later(50, () -> table.receive(from, line)));
    }
    world.run(900);
    if (cancelArrives) {
      second.on("C", table::receive);
      world.run(1000);
      assertThat(acquire.result.join().token).isEqualTo(table.token());
    } else {
      world.run(4300);
      assertNotGranted(acquire, true);
    }
  }

  @Test
  void undeliveredReleaseEndsTheCallAsUnserved() {
    Grant grant = hold();
    first.answer("R", "E R door no-active");
    second.answer("R", "E R door no-active");
    endBlock(grant);
    Acquire acquire = world.start(terms("door", Wire.NO_QUEUE));
    world.run(4900);
    assertThat(acquire.result).isNotDone();
    world.run(200);
    assertNotGranted(acquire, true);
    Acquire whileOwed = world.start(terms("door", Wire.NO_QUEUE));
    world.run(10);
    assertNotGranted(whileOwed, true);
  }

  @Test
  void callThatIsAbandonedMeanwhileAsksNoMore() {
    Grant grant = hold();
    handOff();
    endBlock(grant);
    Acquire acquire = world.start(terms("door", Wire.NO_QUEUE));
    world.run(100);
    acquire.abandon(world.now);
    world.run(1000);
    assertThat(table.token()).isNull();
    assertThat(world.machine.calls).isEmpty();
    assertThat(world.machine.lines).isEmpty();
  }

  @Test
  void closingFollowsARedirectToAnUnlistedServer() {
    Grant grant = hold();
    World.Server third = world.servers.get(2);
    first.answer("R", "M R door " + third.address);
    second.crash();
    Release.fast(grant, grant.newRelease(), new CompletableFuture<>(), world.now);
    world.machine.close(world.now);
    assertThat(world.machine.isDrained()).isFalse();
    world.run(500);
    assertThat(third.received("R")).containsExactly("R door 101");
    assertThat(world.machine.isDrained()).isTrue();
  }
}
