package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** One address in front of two nodes, whose own addresses the client can't use: SPEC.md 13.9. */
class AstrayBehindBalancerTest {
  /** What a node's own address does with the client. */
  enum OwnAddress {
    REFUSES_HELLO,
    REFUSES_DIAL,
    DROPS_DIAL,
    DROPS_DIAL_WITH_LONG_TIMEOUT
  }

  private World world;
  private Address balancer;
  private World.Server first;
  private World.Server second;

  private void start(OwnAddress ownAddress) {
    world = new World(1, ownAddress == OwnAddress.DROPS_DIAL_WITH_LONG_TIMEOUT ? 5000 : 1000);
    balancer = world.servers.get(0).address;
    first = world.servers.get(1);
    second = world.servers.get(2);
    World.Server barrier = world.new Server(Address.parse("10.0.0.9:5625"));
    switch (ownAddress) {
      case REFUSES_HELLO -> barrier.answer("H", "E H 1 unauthorized");
      case REFUSES_DIAL -> barrier.down = true;
      default -> barrier.dropsDials = true;
    }
    world.leadsTo.put(first.address, barrier);
    world.leadsTo.put(second.address, barrier);
    handOver(second, first);
    world.servers.get(0).resetConnections();
    world.run(10_000);
    world.dialled.clear();
  }

  /** The balancer follows the active node. The open connections stay where they are. */
  private void handOver(World.Server from, World.Server to) {
    redirect(from, to);
    to.recover();
    world.leadsTo.put(balancer, to);
  }

  private void redirect(World.Server standby, World.Server active) {
    standby.on(
        "AKRCW",
        (connection, line) -> {
          String[] fields = line.split(" ");
          world.say(connection, "M %s %s %s".formatted(fields[0], fields[1], active.address));
        });
  }

  private Acquire acquire(String key) {
    return world.start(new Terms(key, Wire.NO_LIMIT, 30_000, 1, true, false));
  }

  private Grant hold(String key) {
    Acquire acquire = acquire(key);
    world.run(100);
    assertThat(acquire.result).isCompleted();
    return acquire.result.join();
  }

  @ParameterizedTest
  @EnumSource
  void renewedLockSurvivesAHandoffAndAFailback(OwnAddress ownAddress) {
    start(ownAddress);
    Grant grant = hold("door");
    handOver(first, second);
    world.run(60_000);
    assertThat(grant.isLost(world.now)).isFalse();
    handOver(second, first);
    world.run(60_000);
    assertThat(grant.isLost(world.now)).isFalse();
  }

  @ParameterizedTest
  @EnumSource
  void waitingAcquireGetsThrough(OwnAddress ownAddress) {
    start(ownAddress);
    first.on(
        "A",
        (connection, line) ->
            world.later(5000, () -> world.say(connection, "M A door " + second.address)));
    Acquire acquire = acquire("door");
    world.run(4999);
    handOver(first, second);
    world.run(1000);
    assertThat(acquire.result).isCompleted();
  }

  @ParameterizedTest
  @EnumSource
  void releaseGetsThrough(OwnAddress ownAddress) {
    start(ownAddress);
    Grant grant = hold("door");
    handOver(first, second);
    CompletableFuture<Void> release = world.release(grant);
    world.run(1000);
    assertThat(release).isCompleted();
  }

  @ParameterizedTest
  @EnumSource
  void questionForTheHolderGetsThrough(OwnAddress ownAddress) {
    start(ownAddress);
    handOver(first, second);
    var query = new Query(world.machine, "door", null);
    query.start(world.now);
    world.run(1000);
    assertThat(query.result).isCompleted();
  }

  @Test
  void refusedRedirectCountsToo() {
    start(OwnAddress.REFUSES_DIAL);
    handOver(first, second);
    first.answer("A", "M A door 127.0.0.1:5625");
    Acquire acquire = acquire("door");
    world.run(1000);
    assertThat(acquire.result).isCompleted();
  }

  @Test
  void balancerThatPicksAStandbyIsDialledEveryThreeSeconds() {
    start(OwnAddress.REFUSES_DIAL);
    handOver(first, second);
    world.leadsTo.put(balancer, first);
    Acquire acquire = acquire("door");
    world.run(5900);
    assertThat(acquire.result).isNotDone();
    // Each of the two connections was dialled at once, and again after 3 s.
    assertThat(world.dialled).filteredOn(balancer::equals).hasSize(4);
    world.leadsTo.put(balancer, second);
    world.run(1000);
    assertThat(acquire.result).isCompleted();
  }

  /** SPEC.md 13.5. */
  @Test
  void spareServesAgainAfterAFailback() {
    start(OwnAddress.REFUSES_DIAL);
    handOver(first, second);
    first.connections.get(0).fail("connection reset", world.now);
    world.run(4000);
    hold("a");
    hold("b");
    assertThat(List.of(first, second)).allMatch(node -> node.connections.size() == 1);
    handOver(second, first);
    hold("c");
    world.run(40_000); // The client gives up the nodes' own addresses.
    world.dialled.clear();
    for (int i = 0; i < 10; i++) {
      hold("door" + i);
    }
    assertThat(world.dialled).isEmpty();
    assertThat(second.received("A")).noneMatch(line -> line.contains("door"));
  }

  @Test
  void clientThatListsTheNodesResetsNothingInAFailover() {
    world = new World(3);
    first = world.servers.get(0);
    second = world.servers.get(1);
    Grant grant = hold("door");
    world.run(5000);
    world.dialled.clear();
    redirect(first, second);
    redirect(world.servers.get(2), second);
    second.answer("K", "E K door no-active");
    world.run(10_000);
    second.recover();
    world.run(60_000);
    assertThat(grant.isLost(world.now)).isFalse();
    assertThat(world.dialled).isEmpty();
  }
}
