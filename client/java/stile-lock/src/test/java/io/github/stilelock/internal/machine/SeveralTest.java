package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.World.failure;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.ClientClosedException;
import io.github.stilelock.NotGrantedException;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Several keys in one write: SPEC.md 13.21. */
class SeveralTest {
  private final World world = new World(2);
  private final World.Server first = world.servers.get(0);
  private final World.Server second = world.servers.get(1);

  private static Terms terms(String key, long waitMillis) {
    return new Terms(key, waitMillis, 30_000, 1, true, false);
  }

  private Several start(long waitMillis, String... keys) {
    var batch =
        new Several(world.machine, Arrays.stream(keys).map(key -> terms(key, waitMillis)).toList());
    batch.start(world.now);
    return batch;
  }

  private List<Acquire> standing(Several batch) {
    world.run(100);
    assertThat(batch.result()).isCompleted();
    return batch.result().join();
  }

  /** The first server answers the tries of these keys, and no other acquire. */
  private void answerTries(Map<String, String> answers) {
    first.on(
        "A",
        (connection, line) -> {
          String answer = answers.get(line.split(" ")[1]);
          if (answer != null && line.contains(" -1 ")) {
            world.say(connection, answer);
          }
        });
  }

  @Test
  void freeKeysTakeOneRoundTripAndOneTurnOfTheRotation() {
    Several batch = start(Wire.NO_LIMIT, "a", "b", "c", "d");
    assertThat(world.machine.effects.writes).hasSize(1);
    world.run(2);
    assertThat(batch.result().getNow(null)).hasSize(4).allMatch(Acquire::isGranted);
    assertThat(first.received("A"))
        .containsExactly("A a -1 30 n1", "A b -1 30 n2", "A c -1 30 n3", "A d -1 30 n4");
    standing(start(Wire.NO_LIMIT, "e", "f"));
    assertThat(second.received("A")).hasSize(2);
  }

  @Test
  void laterKeysAreGivenBackBeforeTheWait() {
    answerTries(Map.of("a", "A a 1 30", "b", "T b", "c", "A c 3 30", "d", "T d"));
    List<Acquire> standing = standing(start(5000, "a", "b", "c", "d", "e"));
    assertThat(standing).map(Acquire::isGranted).containsExactly(true, false);
    assertThat(first.received("ARC"))
        .endsWith("A e -1 30 n5", "R c 3", "C e n5", "A b 4.978 30 n6");
  }

  @Test
  void laterCallForTheFirstKeyDoesNotOvertake() {
    answerTries(Map.of("a", "T a", "b", "T b"));
    Several batch = start(Wire.NO_LIMIT, "a", "b");
    world.start(terms("a", Wire.NO_LIMIT));
    standing(batch);
    assertThat(first.received("AC")).startsWith("A a -1 30 n1", "A b -1 30 n2", "A a 0 30 n3");
    assertThat(batch.result().join().get(0).isBehindOwnKey()).isFalse();
    world.say(first.connections.get(0), "A a 7 30");
    world.run(10);
    assertThat(batch.result().join().get(0).isGranted()).isTrue();
  }

  @Test
  void nextAcquireWaitsForTheCancelOfATry() {
    answerTries(Map.of("a", "T a"));
    first.ignore("C");
    standing(start(Wire.NO_LIMIT, "a", "b"));
    Acquire next = world.start(terms("b", Wire.NO_QUEUE));
    world.run(10);
    assertThat(second.received("A")).isEmpty();
    world.say(first.connections.get(0), "C b n2");
    world.run(10);
    assertThat(next.isGranted()).isTrue();
  }

  @Test
  void refusalFailsACallThatDoesNotQueue() {
    answerTries(Map.of("a", "T a", "b", "A b 2 30"));
    List<Acquire> standing = standing(start(Wire.NO_QUEUE, "a", "b"));
    assertThat(failure(standing.get(0).result)).isInstanceOf(NotGrantedException.class);
    assertThat(first.received("ARC")).endsWith("A b -1 30 n2", "R b 2");
  }

  @Test
  void lostTryGoesOnWithItsNonce() {
    answerTries(Map.of("a", "A a 1 30"));
    Several batch = start(Wire.NO_LIMIT, "a", "b", "c");
    world.run(10);
    first.crash();
    assertThat(standing(batch)).hasSize(2).allMatch(Acquire::isGranted);
    assertThat(second.received("ARC")).containsExactly("C c n3", "A b 0 30 n2");
  }

  @Test
  void lateRefusalOfASilentServerDoesNotEndTheWait() {
    first.ignore("AP");
    second.ignore("A");
    Several batch = start(Wire.NO_LIMIT, "a", "b");
    world.run(1300);
    Acquire acquire = standing(batch).get(0);
    first.recover();
    world.say(first.connections.get(0), "T a");
    world.run(10);
    assertThat(acquire.isGranted()).isTrue();
  }

  @Test
  void redirectedTryGoesOnAtTheActive() {
    answerTries(Map.of("a", "M A a " + second.address, "b", "M A b " + second.address));
    assertThat(standing(start(Wire.NO_QUEUE, "a", "b")))
        .singleElement()
        .matches(Acquire::isGranted);
    assertThat(second.received("ARC")).containsExactly("A a -1 30 n1");
  }

  @Test
  void abandonedOrClosedBatchLeavesNothing() {
    answerTries(Map.of("a", "A a 1 30", "d", "A d 4 30"));
    Several abandoned = start(Wire.NO_LIMIT, "a", "b");
    world.run(10);
    abandoned.abandon(world.now);
    world.start(terms("turn", Wire.NO_LIMIT));
    Several closed = start(Wire.NO_LIMIT, "c", "d");
    world.run(10);
    world.machine.close(world.now);
    assertThat(failure(standing(closed).get(0).result)).isInstanceOf(ClientClosedException.class);
    assertThat(first.received("RC")).containsExactly("R a 1", "C b n2", "C c n4", "R d 4");
  }

  @Test
  void batchFollowsReleasesOnOneConnection() {
    world.servers.forEach(server -> server.ignore("R"));
    List<Acquire> held = standing(start(Wire.NO_LIMIT, "a", "b"));
    held.forEach(acquire -> world.release(acquire.result.join()));
    assertThat(standing(start(Wire.NO_LIMIT, "a", "b"))).hasSize(2);
    assertThat(first.received("A")).hasSize(4);
    world.release(standing(start(Wire.NO_LIMIT, "c", "d")).get(0).result.join());
    world.run(10);
    assertThat(second.received("AR")).hasSize(3);
    assertThat(standing(start(Wire.NO_LIMIT, "a", "c"))).isEmpty();
  }

  @Test
  void keysGoOneByOneBehindAWaiterOrWithoutRoomOrAConnection() {
    first.ignore("A");
    world.start(terms("b", Wire.NO_LIMIT));
    assertThat(standing(start(Wire.NO_LIMIT, "a", "b"))).isEmpty();
    String[] many = IntStream.range(0, 901).mapToObj(i -> "k" + i).toArray(String[]::new);
    assertThat(standing(start(Wire.NO_LIMIT, many))).isEmpty();
    world.servers.forEach(World.Server::crash);
    assertThat(standing(start(Wire.NO_LIMIT, "c", "d"))).isEmpty();
  }
}
