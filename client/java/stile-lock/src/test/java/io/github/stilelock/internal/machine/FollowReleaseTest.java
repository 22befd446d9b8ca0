package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** An acquire does not overtake its client's release: SPEC.md 13.17. */
class FollowReleaseTest {
  private final World world = new World(2);
  private final World.Server first = world.servers.get(0);
  private final World.Server second = world.servers.get(1);
  private final Grant grant = acquire("door").result.getNow(null);

  private Acquire acquire(String key) {
    Acquire acquire = world.start(new Terms(key, Wire.NO_LIMIT, 30_000, 1, false, false));
    world.run(10);
    return acquire;
  }

  @Test
  void acquireFollowsAndLeavesTheCursor() {
    first.ignore("R");
    world.release(grant);
    acquire("door");
    acquire("gate");
    assertThat(first.received("AR")).endsWith("R door 101", "A door 0 30 n2");
    assertThat(second.received("A")).containsExactly("A gate 0 30 n3");
  }

  @Test
  void answeredReleaseIsNotFollowed() {
    world.release(grant);
    world.run(10);
    acquire("door");
    assertThat(second.received("A")).hasSize(1);
    assertThat(world.machine.releases).isEmpty();
  }

  @Test
  void silentConnectionIsNotFollowed() {
    first.ignore("RP");
    second.ignore("R");
    world.release(grant);
    world.run(1250);
    assertThat(acquire("door").result).isCompleted();
    assertThat(second.received("A")).hasSize(1);
  }

  @Test
  void spareIsFollowedOnlyIfThereAreOnlySpares() {
    first.ignore("R");
    world.release(grant);
    grant.connection().endpoint.demote(world.now);
    acquire("door");
    assertThat(second.received("A")).hasSize(1);
    second.connections.get(0).endpoint.demote(world.now);
    acquire("door");
    acquire("door");
    assertThat(second.received("A")).hasSize(1);
  }

  @Test
  void acquireThatIsDeclinedMovesOn() {
    first.ignore("R");
    first.answer("A", "E A door no-active");
    world.release(grant);
    assertThat(acquire("door").result).isCompleted();
    assertThat(first.received("A")).hasSize(2);
  }

  /** With 1,000 requests the release itself has to wait for room. */
  @ParameterizedTest
  @ValueSource(ints = {900, 1000})
  void acquireWaitsForTheAnswerIfTheConnectionIsFull(int requests) {
    Conn connection = grant.connection();
    first.ignore("WR");
    for (int i = 0; i < requests; i++) {
      connection.send(Wire.who("x"), "x", "", (request, answer, now) -> {}, world.now);
    }
    world.release(grant);
    Acquire acquire = acquire("door");
    world.say(connection, "E W x not-held");
    world.run(10);
    assertThat(first.received("R")).hasSize(1);
    assertThat(second.received("A")).isEmpty();
    world.say(connection, "R door 101");
    world.run(10);
    assertThat(acquire.result).isCompleted();
  }
}
