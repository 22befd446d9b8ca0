package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;

/** The time for a TLS handshake in a JVM that has just started: SPEC.md 13.2. */
class HandshakeTest {
  private static final String TIMED_OUT = "connected, but the TLS handshake timed out";
  private static final long NO_ANSWER = 3_600_000;

  private World world = new World(1, null, Wire.NO_LIMIT);

  /** Has a call dial. The client's two steps take {@code own}, and the server's takes the other. */
  private Acquire acquire(long own, long servers) {
    world.handshakeMillis = List.of(own, servers, own);
    world.servers.get(0).resetConnections();
    // A call that does not queue ends with its first dial.
    return world.start(new Terms("door", Wire.NO_LIMIT, 60_000, 1, false, false, "").ifFree());
  }

  private void assertTimesOutAfter(long millis, Acquire acquire) {
    world.run(millis - 50);
    assertThat(acquire.result).isNotDone();
    world.run(100);
    assertThat(World.failure(acquire.result)).hasMessageContaining(TIMED_OUT);
  }

  @Test
  void onlyTheFirstHandshakeMayBeSlow() {
    Acquire first = acquire(4000, 1);
    world.run(500);
    world.machine.pool.demandAll(world.now);
    world.run(7600);
    assertThat(first.result).isCompleted();
    assertTimesOutAfter(1000, acquire(4000, 1));
  }

  @Test
  void firstHandshakeHasALimit() {
    assertTimesOutAfter(10_000, acquire(NO_ANSWER, 1));
  }

  @Test
  void silentServerGetsNoMoreTimeAtAnyIpAddress() {
    world.ips = 2;
    assertTimesOutAfter(2000, acquire(1, NO_ANSWER));
  }

  @Test
  void helloGetsNoMoreTime() {
    world.servers.get(0).ignore("H");
    Acquire acquire = acquire(1, 1);
    world.run(1050);
    assertThat(World.failure(acquire.result)).hasMessageContaining("the hello timed out");
  }

  @Test
  void timeoutOfTheUserCoversTheWholeHandshake() {
    world = new World(1, Duration.ofSeconds(1), Wire.NO_LIMIT);
    assertTimesOutAfter(1000, acquire(600, 1));
  }
}
