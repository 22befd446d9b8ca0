package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.World.failure;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.LeaseLostException;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/** How long a closed client stays, in virtual time: SPEC.md 13.31. */
class OutstandingTest {
  private static final long MAX_HOLD = 60_000;

  private final World world = new World(1, 1000, MAX_HOLD);
  private final World.Server server = world.servers.get(0);
  private final Machine machine = world.machine;

  private Grant hold() {
    var terms = new Terms("door", 0, 30_000, 1, true, false, "", Terms.CLIENTS_MAX_HOLD);
    Acquire acquire = world.start(terms);
    world.run(10);
    return acquire.result.join();
  }

  @Test
  void heldLockIsOutstandingUntilItsCountEnds() {
    Grant grant = hold();
    machine.close(world.now);
    assertThat(machine.mayEndClosing()).isTrue();
    world.run(29_000);
    assertThat(grant.lost().getNow("")).endsWith("the client was closed");
    assertThat(machine.hasOutstandingLock()).isTrue();
    world.run(1000);
    assertThat(machine.isDrained()).isTrue();
    assertThat(server.received("KR")).isEmpty();
  }

  @Test
  void closingWaitsForABlockButNotForTheFutureThatItReturns() {
    var inBlock = new Terms("door", 0, 30_000, 1, true, false, "", Wire.NO_LIMIT, false, true);
    Acquire acquire = world.start(inBlock);
    world.run(10);
    machine.close(world.now);
    assertThat(machine.mayEndClosing()).isFalse();
    acquire.result.join().blockReturnedFuture();
    assertThat(machine.mayEndClosing()).isTrue();
  }

  @Test
  void lockThatWasLostBeforeTheCloseIsStillReleased() {
    Grant grant = hold();
    world.run(MAX_HOLD + 10);
    assertThat(grant.lost().getNow("")).contains("maxHold");
    machine.close(world.now);
    world.run(1000);
    assertThat(machine.hasOutstandingLock()).isTrue();
    world.release(grant);
    world.run(10);
    assertThat(server.received("R")).containsExactly("R door 101");
    assertThat(machine.isDrained()).isTrue();
  }

  @Test
  void releaseDialsAndReportsTheLossAfterItsAnswer() {
    Grant grant = hold();
    machine.close(world.now);
    server.resetConnections();
    world.run(10_000);
    assertThat(server.connections).isEmpty();
    CompletableFuture<Void> release = world.release(grant);
    world.run(1);
    assertThat(release).isNotDone();
    world.run(20);
    assertThat(server.received("R")).containsExactly("R door 101");
    assertThat(failure(release)).isInstanceOf(LeaseLostException.class);
    assertThat(machine.isDrained()).isTrue();
  }

  @Test
  void undeliveredReleaseStaysOwed() {
    Grant grant = hold();
    machine.close(world.now);
    server.crash();
    CompletableFuture<Void> release = world.release(grant);
    world.run(10_000);
    assertThat(failure(release)).isInstanceOf(LeaseLostException.class);
    assertThat(machine.hasOutstandingLock()).isTrue();
    server.recover();
    world.run(4000);
    assertThat(server.received("R")).containsExactly("R door 101");
    assertThat(machine.isDrained()).isTrue();
  }

  @Test
  void recordThatIsUnderWayIsSentUntilItIsAnswered() {
    Grant grant = hold();
    server.crash();
    var record = new Keep(machine, grant, 3_600_000, Keep.Purpose.FINAL, "done");
    grant.finish(record, world.now);
    machine.close(world.now);
    world.run(10_000);
    assertThat(machine.isDrained()).isFalse();
    server.recover();
    world.run(1000);
    assertThat(record.result).isCompleted();
    assertThat(server.received("KFR")).containsExactly("F door 101 3600 =done");
    assertThat(machine.isDrained()).isTrue();
  }

  @Test
  void jobWhoseLockIsLostIsReleasedInsteadOfRecorded() {
    Grant grant = hold();
    world.run(MAX_HOLD + 10);
    var record = new Keep(machine, grant, 3_600_000, Keep.Purpose.FINAL, "done");
    grant.finish(record, world.now);
    world.run(10);
    assertThat(failure(record.result)).isInstanceOf(LeaseLostException.class);
    assertThat(server.received("FR")).containsExactly("R door 101");
  }

  @Test
  void releaseThatBeganBeforeTheCloseOutlastsAnOutage() {
    Grant grant = hold();
    server.crash();
    CompletableFuture<Void> release = world.release(grant);
    world.run(100);
    machine.close(world.now);
    world.run(3000);
    server.recover();
    world.run(1000);
    assertThat(server.received("R")).containsExactly("R door 101");
    assertThat(release).isCompleted();
    assertThat(machine.isDrained()).isTrue();
  }
}
