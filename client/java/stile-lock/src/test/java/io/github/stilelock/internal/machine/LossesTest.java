package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.NoConnectionException;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A waiter that loses its connections again and again, as behind one address: SPEC.md 13.7. */
class LossesTest {
  private final World world = new World(1);
  private final World.Server server = world.servers.get(0);

  private CompletableFuture<Grant> waiting(long millis) {
    server.ignore("A");
    Acquire acquire = world.start(new Terms("door", Wire.NO_LIMIT, 30_000, 1, false, false));
    world.run(millis);
    return acquire.result;
  }

  private void dropEachRequest(long afterMillis) {
    server.on("A", (connection, line) -> world.later(afterMillis, server::resetConnections));
    server.resetConnections();
  }

  @ParameterizedTest
  @ValueSource(longs = {20, 1000})
  void waitersOutlastSixLosses(long gapMillis) {
    var first = waiting(30_000);
    var second = waiting(30_000);
    for (int i = 0; i < 5; i++) {
      server.resetConnections();
      world.run(gapMillis);
    }
    server.recover();
    server.resetConnections();
    world.run(300);
    assertThat(first).isCompleted();
    assertThat(second).isCompleted();
  }

  @ParameterizedTest
  @ValueSource(longs = {0, 300})
  void waiterPausesAndEndsIfEachRequestIsDropped(long afterMillis) {
    var result = waiting(60_000);
    dropEachRequest(afterMillis);
    world.run(9700);
    assertThat(result).isNotDone();
    world.run(900);
    assertThat(World.failure(result)).isInstanceOf(NoConnectionException.class);
    assertThat(server.received("A")).hasSizeLessThanOrEqualTo(100);
  }

  @Test
  void waiterEndsAfterTenSecondsIfTheAddressRefuses() {
    var result = waiting(60_000);
    server.crash();
    world.run(9500);
    assertThat(result).isNotDone();
    world.run(600);
    assertThat(World.failure(result)).isInstanceOf(NoConnectionException.class);
  }

  @Test
  void callThatHasNotWaitedEndsAfterTenSecondsIfEachRequestIsDropped() {
    var result = waiting(100);
    dropEachRequest(0);
    world.run(10_000);
    assertThat(World.failure(result)).isInstanceOf(NoConnectionException.class);
  }
}
