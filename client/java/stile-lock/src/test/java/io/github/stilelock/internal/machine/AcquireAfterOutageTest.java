package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.NotGrantedException;
import java.util.concurrent.CompletableFuture;
import java.util.stream.LongStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** A release that an outage holds up never makes its key look busy: SPEC.md 13.24. */
class AcquireAfterOutageTest {
  private static final Terms TRY = new Terms("door", Wire.NO_QUEUE, 60_000, 1, false, false);

  private final World world = new World(1);
  private final World.Server server = world.servers.get(0);
  private final ModelServer table = new ModelServer(world, "door");

  private Grant hold() {
    server.on("ARC", table::receive);
    Acquire acquire = world.start(TRY);
    world.run(10);
    return acquire.result.join();
  }

  private void declineAll() {
    server.on("ARC", (from, line) -> world.say(from, "E " + line.charAt(0) + " door no-active"));
  }

  /** The end of an ordinary block waits for a second. The release's 5 s end at 5,000 ms. */
  static Stream<Arguments> releasesAndStarts() {
    return Stream.of("fast", "ordinary", "lost")
        .flatMap(kind ->
            LongStream.of(1000, 4900, 5100, 6900)
                .mapToObj(startMillis -> Arguments.of(kind, startMillis)));
  }

  @ParameterizedTest
  @MethodSource("releasesAndStarts")
  void callRunsOrIsUnserved(String kind, long startMillis) {
    Grant grant = hold();
    declineAll();
    switch (kind) {
      case "fast" -> Release.fast(grant, grant.newRelease(), new CompletableFuture<>(), world.now);
      case "ordinary" -> world.release(grant);
      default -> {
        grant.lose("it was held for its maxHold");
        world.release(grant);
      }
    }
    world.later(7000, () -> server.on("ARC", table::receive));
    world.run(startMillis);
    Acquire acquire = world.start(TRY.ifFree());
    world.run(15_000);
    assertThat(acquire.result).isDone();
    assertThat(World.failure(acquire.result))
        .satisfiesAnyOf(
            error -> assertThat(error).isNull(),
            error -> assertThat(((NotGrantedException) error).isUnserved()).isTrue());
  }

  @Test
  void tryRunsOnceAReleaseThatItHasOvertakenArrives() {
    Grant grant = hold();
    server.answer("R", "E R door no-active");
    world.release(grant);
    world.run(1100);
    Acquire acquire = world.start(TRY);
    world.run(50);
    server.on("R", table::receive);
    world.run(1000);
    assertThat(acquire.result.join().token).isEqualTo(table.token());
  }

  @Test
  void unservedTryDoesNotWaitForAnOrdinaryRelease() {
    Grant grant = hold();
    declineAll();
    world.release(grant);
    world.run(1100);
    Acquire acquire = world.start(TRY);
    world.run(410);
    assertThat(World.failure(acquire.result))
        .isInstanceOfSatisfying(
            NotGrantedException.class, e -> assertThat(e.isUnserved()).isTrue());
  }
}
