package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.NoActiveException;
import java.util.ArrayList;
import org.junit.jupiter.api.Test;

/** Names that lead to another node: SPEC.md 13.9. The first node is active. */
class AstrayTest {
  private World world;
  private World.Server first;
  private World.Server second;

  private void start(int listed) {
    world = new World(listed);
    first = world.servers.get(0);
    second = world.servers.get(1);
    refuse(second, "M %s " + first.address);
    refuse(world.servers.get(2), "M %s " + first.address);
  }

  private void refuse(World.Server server, String answer) {
    server.on(
        "AKRC",
        (connection, line) -> {
          String[] fields = line.split(" ");
          world.say(connection, answer.formatted(fields[0] + " " + fields[1]));
        });
  }

  /** The client loses the connections of an address, and its next ones lead to another node. */
  private void mislead(World.Server named, World.Server reached) {
    world.leadsTo.put(named.address, reached);
    named.resetConnections();
  }

  private Acquire acquire(String key, long waitMillis) {
    return world.start(new Terms(key, waitMillis, 30_000, 1, false, false));
  }

  private long dialsOfFirst() {
    return world.dialled.stream().filter(first.address::equals).count();
  }

  @Test
  void firstTryAfterAStaleLookupSucceeds() {
    for (int listed : new int[] {3, 1}) {
      start(listed);
      mislead(first, second);
      Acquire early = acquire("door", Wire.NO_QUEUE);
      world.run(4000);
      assertThat(World.failure(early.result)).isNotNull();
      world.leadsTo.clear();
      world.run(10_000);
      Acquire acquire = acquire("door", Wire.NO_QUEUE);
      world.run(1000);
      assertThat(acquire.result.getNow(null)).isNotNull();
    }
  }

  @Test
  void staleLookupLeadsToANodeWithoutAMajority() {
    start(3);
    refuse(second, "E %s no-active");
    mislead(first, second);
    Acquire acquire = acquire("door", Wire.NO_LIMIT);
    world.run(1000);
    assertThat(acquire.result).isNotDone();
    world.leadsTo.clear();
    world.run(2600);
    assertThat(acquire.result.getNow(null)).isNotNull();
  }

  @Test
  void holderRecoversFromAStaleLookup() {
    start(3);
    Acquire acquire = world.start(new Terms("door", Wire.NO_LIMIT, 12_000, 1, true, false));
    world.run(10);
    mislead(first, second);
    world.run(5000);
    world.leadsTo.clear();
    world.run(60_000);
    var release = world.release(acquire.result.getNow(null));
    world.run(1000);
    assertThat(release).isCompleted();
  }

  @Test
  void connectionStaysWhileAnyServes() {
    start(3);
    mislead(first, second);
    mislead(second, first);
    for (int i = 0; i < 6; i++) {
      world.run(5000);
      Acquire acquire = acquire("door" + i, Wire.NO_LIMIT);
      world.run(100);
      assertThat(acquire.result.getNow(null)).isNotNull();
    }
    assertThat(dialsOfFirst()).isEqualTo(2);
  }

  @Test
  void connectionStaysIfAnotherLeadsToTheNamedNode() {
    start(3);
    mislead(first, second);
    mislead(second, first);
    refuse(first, "E %s no-active"); // As for a moment in a handoff.
    world.run(4000);
    acquire("door", Wire.NO_LIMIT);
    world.run(11_000);
    assertThat(dialsOfFirst()).isEqualTo(2);
  }

  @Test
  void renewalAsksBothConnectionsOfASingleAddress() {
    start(1);
    world.leadsTo.put(first.address, second);
    first.connections.get(1).fail("connection reset", world.now);
    world.run(4000);
    Acquire acquire = world.start(new Terms("door", Wire.NO_LIMIT, 6000, 1, true, false));
    world.run(100);
    world.servers.get(2).crash();
    refuse(first, "M %s " + world.servers.get(2).address);
    second.recover();
    world.run(60_000);
    var release = world.release(acquire.result.getNow(null));
    world.run(1000);
    assertThat(release).isCompleted();
  }

  @Test
  void wrongIpAddressIsNotPreferred() {
    start(3);
    mislead(first, second);
    world.run(7000);
    Node node = world.machine.pool.endpoints.get(0).node;
    assertThat(node.prefersLastIp).isTrue();
    world.lookupMillis = 1000;
    acquire("door", Wire.NO_LIMIT);
    world.run(500);
    assertThat(node.prefersLastIp).isFalse();
  }

  @Test
  void connectionToTheRightNodeStaysInAnOutage() {
    start(3);
    refuse(first, "E %s no-active");
    Acquire acquire = acquire("door", Wire.NO_LIMIT);
    world.run(11_000);
    assertThat(World.failure(acquire.result)).isInstanceOf(NoActiveException.class);
    assertThat(dialsOfFirst()).isEqualTo(1);
  }

  @Test
  void nameThatStaysWrongIsDialledEveryThreeSeconds() {
    start(3);
    mislead(first, second);
    world.dialled.clear();
    Acquire acquire = acquire("door", Wire.NO_LIMIT);
    world.run(11_000);
    assertThat(World.failure(acquire.result))
        .isInstanceOf(NoActiveException.class)
        .hasMessageContaining(first.address + ": redirects to " + first.address);
    assertThat(dialsOfFirst()).isEqualTo(4);
  }

  @Test
  void lifelineFollowsItsNameToAnotherIpAddress() {
    start(3);
    var told = new ArrayList<String>();
    world.machine.exitListener =
        new ExitListener() {
          @Override
          public void reached(Node node, long now) {
            told.add("reached");
          }

          @Override
          public void retired(Node node) {
            told.add("retired");
          }
        };
    mislead(first, first);
    world.run(3500);
    assertThat(told).containsExactly("reached");
    mislead(first, second);
    world.run(3500);
    assertThat(told).containsExactly("reached", "retired", "reached");
  }
}
