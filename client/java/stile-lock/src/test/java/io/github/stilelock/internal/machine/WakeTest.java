package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.NoActiveException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The time to find a node after a long wait that has ended without a lock: SPEC.md 13.7. */
class WakeTest {
  private final World world = new World(1);
  private final World.Server server = world.servers.get(0);

  /** Returns a call that has waited for a minute. The server then answers it, and declines more. */
  private Acquire waitFor(String answer, String profile) {
    server.answer("H", "H 1 " + server.address + " ping,resume," + profile);
    server.resetConnections();
    server.ignore("AK");
    Acquire acquire = world.start(new Terms("door", Wire.NO_LIMIT, 30_000, 1, false, false));
    world.run(60_000);
    server.answer("A", "E A door no-active");
    world.say(server.connections.get(0), answer);
    return acquire;
  }

  @ParameterizedTest
  @CsvSource({"A door 7 0, keep", "A door 7 0, core", "E A door spent, keep"})
  void longWaitSurvivesAnOutage(String answer, String profile) {
    Acquire acquire = waitFor(answer, profile);
    server.on("K", (connection, line) -> server.resetConnections());
    world.run(5000);
    server.recover();
    world.run(1000);
    assertThat(acquire.result).isCompleted();
  }

  @Test
  void lostConfirmingKeepGivesNoMoreTime() {
    Acquire acquire = waitFor("A door 7 0", "keep");
    world.later(4000, server::resetConnections);
    world.run(9000);
    assertThat(acquire.result).isNotDone();
    world.run(1500);
    assertThat(World.failure(acquire.result)).isInstanceOf(NoActiveException.class);
  }
}
