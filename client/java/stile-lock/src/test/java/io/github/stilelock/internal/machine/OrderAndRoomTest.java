package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.NoConnectionException;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.RefusedException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** SPEC.md 13.16 and 13.17, with one address and with a cluster. */
class OrderAndRoomTest {
  private final Map<String, ModelServer> tables = new HashMap<>();
  private World world;
  private World.Server active;

  private void connect(int addresses) {
    world = new World(addresses);
    active = world.servers.get(addresses - 1);
    for (World.Server server : world.servers) {
      server.on("ARKC", (connection, line) -> receive(server, connection, line));
    }
    world.lagMillis =
        connection -> world.serverOf(connection).connections.indexOf(connection) == 0 ? 9 : 0;
  }

  private void receive(World.Server server, Conn connection, String line) {
    String key = line.split(" ")[1];
    if (server == active) {
      tables.computeIfAbsent(key, unused -> new ModelServer(world, key)).receive(connection, line);
    } else {
      world.say(connection, "M " + line.charAt(0) + " " + key + " " + active.address);
    }
  }

  private Acquire acquire(String key, long waitMillis) {
    return world.start(new Terms(key, waitMillis, 3_600_000, 1, true, false));
  }

  private List<Acquire> fill(int calls) {
    active.ignore("A");
    return IntStream.range(0, calls).mapToObj(i -> acquire("k" + i, Wire.NO_LIMIT)).toList();
  }

  @ParameterizedTest
  @ValueSource(ints = {1, 3})
  void orderedNestedLocksCompleteAndFurtherConnectionsClose(int addresses) {
    connect(addresses);
    var random = new Random(1);
    var done = new ArrayList<Grant>();
    for (int i = 0; i < 6000; i++) {
      int low = random.nextInt(499);
      int high = low + 1 + random.nextInt(499 - low);
      acquire("a" + low, Wire.NO_LIMIT)
          .result
          .thenAccept(first ->
              acquire("a" + high, Wire.NO_LIMIT)
                  .result
                  .thenAccept(second -> {
                    world.release(second);
                    world.release(first);
                    done.add(first);
                  }));
    }
    world.run(100);
    assertThat(active.connections).hasSizeBetween(7, 10);
    world.run(200_000);
    assertThat(done).hasSize(6000);
    assertThat(active.connections).hasSize(addresses == 1 ? 2 : 1);
    assertThat(world.machine.lines).isEmpty();
    assertThat(world.machine.seekers).isZero();
  }

  /** Starts calls with all kinds of waits. The list receives their numbers as they are granted. */
  private List<Integer> queue(int calls) {
    var random = new Random(2);
    var order = new ArrayList<Integer>();
    for (int i = 0; i < calls; i++) {
      int number = i;
      acquire("door", i % 3 == 0 ? Wire.NO_LIMIT : 600_000 + random.nextInt(600_000))
          .result
          .thenAccept(grant -> {
            order.add(number);
            world.release(grant);
          });
    }
    return order;
  }

  @ParameterizedTest
  @ValueSource(ints = {1, 3})
  void callsForOneKeyAreGrantedInTheirOrder(int addresses) {
    connect(addresses);
    List<Integer> order = queue(1100);
    world.run(60_000);
    assertThat(order).hasSize(1100).isSorted();
  }

  @ParameterizedTest
  @ValueSource(ints = {1, 3})
  void orderSurvivesAnOutage(int addresses) {
    connect(addresses);
    acquire("door", Wire.NO_LIMIT)
        .result
        .thenAccept(g -> world.later(3000, () -> world.release(g)));
    List<Integer> order = queue(40);
    world.run(1000);
    active.resetConnections();
    active = world.servers.get(0);
    world.run(10_000);
    assertThat(order).hasSize(40).isSorted();
  }

  @ParameterizedTest
  @ValueSource(ints = {1, 3})
  void tryBesideALongWaitGetsItsAnswer(int addresses) {
    connect(addresses);
    acquire("door", Wire.NO_LIMIT);
    acquire("door", Wire.NO_LIMIT);
    world.run(100);
    Acquire attempt = acquire("door", Wire.NO_QUEUE);
    world.run(50);
    assertThat(World.failure(attempt.result))
        .isInstanceOfSatisfying(
            NotGrantedException.class, e -> assertThat(e.isUnserved()).isFalse());
  }

  @ParameterizedTest
  @ValueSource(ints = {1, 3})
  void everShorterWaitsOpenFewConnections(int addresses) {
    connect(addresses);
    IntStream.range(0, 100).forEach(i -> acquire("door", 100_000 - 100 * i));
    world.run(5000);
    assertThat(active.received("A")).hasSize(100).anyMatch(line -> line.startsWith("A door 99.8 "));
    assertThat(active.connections).hasSize(8);
  }

  @ParameterizedTest
  @ValueSource(ints = {1, 3})
  void furtherConnectionsOpenTogether(int addresses) {
    connect(addresses);
    world.lookupMillis = 500;
    fill(5000);
    world.run(1200); // A client that has not met the active node yet dials twice.
    assertThat(active.received("A")).hasSize(5000);
  }

  @ParameterizedTest
  @ValueSource(ints = {1, 3})
  void callWithoutAFurtherConnectionEndsWithTheReason(int addresses) {
    connect(addresses);
    active.answer("H", "E ? ? limit");
    Acquire last = fill(2000).get(1999);
    world.run(11_000);
    assertThat(World.failure(last.result))
        .isInstanceOf(NoConnectionException.class)
        .hasMessageContainingAll("further connection", "limit");
    assertThat(active.received("H")).hasSizeLessThan(120);
  }

  @Test
  void renewalsWaitForAFullConnectionWithoutPolling() {
    world = new World(1);
    world.latencyMillis = 0;
    var grants = new ArrayList<Grant>();
    for (int i = 0; i < 2500; i++) {
      world.start(new Terms("k" + i, 0, 30_000, 1, true, false)).result.thenAccept(grants::add);
      world.run(0);
    }
    world.run(9900);
    world.latencyMillis = 450;
    world.run(400);
    assertThat(world.machine.timers.next()).isGreaterThan(world.now + FollowUp.RESEND_EVERY);
    world.run(30_000);
    assertThat(grants).hasSize(2500).noneMatch(grant -> grant.isLost(world.now));
  }

  @Test
  void oneCallBeyondTheLimitFailsAtOnce() {
    connect(1);
    world.servers.forEach(World.Server::crash);
    world.lookupMillis = 10_000;
    IntStream.range(0, 100_000).forEach(i -> acquire("door", Wire.NO_LIMIT));
    Acquire extra = acquire("gate", Wire.NO_LIMIT);
    world.run(0);
    assertThat(world.machine.seekers).isEqualTo(100_000);
    assertThat(World.failure(extra.result))
        .isInstanceOfSatisfying(
            RefusedException.class, e -> assertThat(e.mayHaveHappened()).isFalse())
        .hasMessageContaining("100,000");
  }
}
