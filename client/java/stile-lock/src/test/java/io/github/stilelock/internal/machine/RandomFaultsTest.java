package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;
import static io.github.stilelock.internal.machine.Timers.SECOND;
import static org.assertj.core.api.Assertions.assertThat;

import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import org.junit.jupiter.api.Test;

/**
 * Whatever fails, no caller believes in a lock that it lacks, every call ends, and no lock is left.
 */
class RandomFaultsTest {
  @Test
  void randomFaults() {
    int grants = 0;
    for (int seed = 0; seed < Integer.getInteger("seeds", 300); seed++) {
      try {
        grants += new Run(seed).run();
      } catch (AssertionError | RuntimeException e) {
        throw new AssertionError("seed " + seed + ": " + e, e);
      }
    }
    assertThat(grants).isGreaterThan(1000);
  }

  private static final class Run {
    private final World world = new World(3);
    private final ModelServer table = new ModelServer(world, "door");
    private final ModelServer gate = new ModelServer(world, "gate");
    private final List<Acquire> acquires = new ArrayList<>();
    private final Random random;
    private final long leaseMillis;
    private World.Server active = world.servers.get(0);
    private int grants;

    Run(int seed) {
      random = new Random(seed);
      // Short leases test the client's clock. Long ones show what it leaves behind.
      leaseMillis = seed % 2 == 0 ? 500 : 3_600_000;
      world.latencyMillis = 1 + random.nextInt(40);
      for (World.Server server : world.servers) {
        server.on("ARKC", (connection, line) -> receive(server, connection, line));
      }
    }

    int run() {
      for (int step = 0; step < 150; step++) {
        act();
        world.run(random.nextInt(random.nextBoolean() ? 30 : 400));
        checkHolders();
      }
      for (int round = 0; round < 500 && (round < 20 || !acquires.isEmpty()); round++) {
        world.run(1000);
        acquires.stream().filter(Acquire::isDone).toList().forEach(this::finish);
      }
      world.run(6000);
      assertThat(world.machine.calls).isEmpty();
      assertThat(world.machine.grants).isEmpty();
      assertThat(world.machine.lines).isEmpty();
      assertThat(table.token()).isNull();
      assertThat(gate.token()).isNull();
      return grants;
    }

    private void act() {
      World.Server server = pick(world.servers);
      switch (random.nextInt(24)) {
        case 0, 1 -> server.resetConnections();
        case 2 -> freeze(server);
        case 3 -> {
          active.resetConnections();
          active = server;
        }
        default -> call();
      }
    }

    /** Freezes stay apart, since a release gives up after 5 seconds. */
    private void freeze(World.Server server) {
      if (world.servers.stream().allMatch(other -> other.frozenUntil + 3 * SECOND < world.now)) {
        server.frozenUntil = world.now + random.nextInt(3300) * MILLISECOND;
      }
    }

    private void call() {
      if (acquires.size() > random.nextInt(10)) {
        finish(pick(acquires));
        return;
      }
      long wait = pick(List.of(Wire.NO_LIMIT, Wire.NO_QUEUE, 1L + random.nextInt(4000)));
      var terms = new Terms("door", wait, leaseMillis, 1, random.nextBoolean(), false);
      if (random.nextInt(3) > 0) {
        acquires.add(world.start(terms));
        return;
      }
      var second = new Terms("gate", wait, leaseMillis, 1, true, false);
      var batch = new Several(world.machine, List.of(terms, second));
      batch.result().thenAccept(acquires::addAll);
      batch.start(world.now);
    }

    private void finish(Acquire acquire) {
      acquires.remove(acquire);
      Grant grant = grantOf(acquire);
      if (grant == null) {
        acquire.abandon(world.now);
      } else {
        grants++;
        world.release(grant);
      }
    }

    private void checkHolders() {
      for (Acquire acquire : acquires) {
        Grant grant = grantOf(acquire);
        if (grant != null && grant.remaining(world.now) > 0) {
          assertThat(grant.token)
              .isEqualTo((grant.toString().contains("door") ? table : gate).token());
        }
      }
    }

    private static Grant grantOf(Acquire acquire) {
      return acquire.result.isCompletedExceptionally() ? null : acquire.result.getNow(null);
    }

    private void receive(World.Server server, Conn connection, String line) {
      String key = line.split(" ")[1];
      if (server == active) {
        (key.equals("door") ? table : gate).receive(connection, line);
      } else if (random.nextInt(4) == 0) {
        world.say(connection, "E " + line.charAt(0) + " " + key + " no-active");
      } else {
        world.say(connection, "M " + line.charAt(0) + " " + key + " " + active.address);
      }
    }

    private <T> T pick(List<T> choices) {
      return choices.get(random.nextInt(choices.size()));
    }
  }
}
