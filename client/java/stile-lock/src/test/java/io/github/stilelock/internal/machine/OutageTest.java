package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.SECOND;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.NoConnectionException;
import io.github.stilelock.OverQuotaException;
import io.github.stilelock.UndeliveredException;
import io.github.stilelock.internal.driver.Handle;
import java.util.ArrayList;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;

/** Renewals, releases and dials while servers fail: SPEC.md 13.2, 13.4, 13.12 and 13.18. */
class OutageTest {
  private World world = new World(1);
  private World.Server first = world.servers.get(0);

  private Acquire acquire(long leaseMillis, boolean renews) {
    return world.start(new Terms("door", Wire.NO_LIMIT, leaseMillis, 1, renews, false));
  }

  /** Starts a call that awaits no restart. */
  private Acquire acquireIfFree() {
    return world.start(new Terms("door", Wire.NO_QUEUE, 30_000, 1, true, false).ifFree());
  }

  private Grant hold(long leaseMillis, boolean renews) {
    Acquire acquire = acquire(leaseMillis, renews);
    world.run(10);
    return acquire.result.getNow(null);
  }

  private void restart() {
    first.crash();
    world.run(500);
    first.recover();
  }

  @Test
  void renewalAndReleaseReachTheMajority() {
    world = new World(3);
    Grant grant = hold(3000, true);
    world.servers.get(2).answer("K", "E K door no-active");
    World.Server majority = world.servers.get(1);
    majority.answer("A", "M A gate 10.0.0.1:5625");
    world.start(new Terms("gate", Wire.NO_LIMIT, 60_000, 1, false, false));
    world.run(10);
    assertThat(majority.connections.get(0).endpoint.isSpare()).isTrue();
    for (int minority : new int[] {0, 2}) {
      world
          .servers
          .get(minority)
          .on("KR", (from, line) -> world.say(from, "E " + line.charAt(0) + " door no-active"));
    }
    var release = world.release(hold(3000, true));
    world.run(30_000);
    assertThat(grant.lost()).isNotDone();
    assertThat(release).isCompleted();
  }

  @Test
  void undeliveredReleaseIsSentWhenTheServerIsBack() {
    Grant grant = hold(60_000, true);
    first.crash();
    var release = world.release(grant);
    world.run(6000);
    assertThat(World.failure(release)).isInstanceOf(UndeliveredException.class);
    first.recover();
    world.run(3300);
    assertThat(first.received("KR")).containsExactly("R door 101");
    assertThat(world.machine.owed).isEmpty();
  }

  @Test
  void releaseIsOwedUntilItsLeaseEnds() {
    first.answer("R", "E R door no-active");
    world.release(hold(15_000, true));
    world.run(7000);
    int copies = first.received("R").size();
    world.run(60_000);
    assertThat(first.received("R")).as("at 8, 11 and 14 s").hasSize(copies + 3);
    assertThat(world.machine.owed).isEmpty();
  }

  @Test
  void lossIsNoticedAsSoonAsTheServerIsBack() {
    Grant grant = hold(3_600_000, true);
    restart();
    first.answer("K", "E K door not-held");
    world.run(3000);
    assertThat(grant.lost()).isDone();
  }

  @Test
  void checkOfALockWithoutRenewalGainsNoTime() {
    Grant grant = hold(60_000, false);
    long end = world.now + grant.remaining(world.now);
    restart();
    first.answer("W", "W door 101 60 1");
    world.run(10_000);
    assertThat(first.received("KW")).containsExactly("W door");
    assertThat(world.now + grant.remaining(world.now)).isBetween(end - SECOND / 100, end);
    assertThat(grant.leaseMillis()).isEqualTo(60_000);
  }

  @Test
  void slowLookupFailsNoCall() {
    world.lookupMillis = 25_000;
    restart();
    Acquire acquire = acquire(60_000, true);
    world.run(25_010);
    assertThat(acquire.result).isCompleted();
  }

  @Test
  void eachIpAddressGetsItsTurnAndItsReason() {
    first.crash();
    world.ips = 3;
    first.recover();
    first.ignore("H");
    Acquire acquire = acquireIfFree();
    world.run(3010);
    assertThat(World.failure(acquire.result))
        .hasMessageContainingAll(
            "10.9.9.1: connected, but the hello timed out", "10.9.9.2: conn", "10.9.9.3: conn");

    acquire = acquire(60_000, true);
    world.run(1500);
    first.recover();
    world.run(600);
    assertThat(acquire.result).isCompleted();
  }

  @Test
  void connectTimeoutCoversASlowHello() {
    world = new World(1, 8000);
    first = world.servers.get(0);
    restart();
    first.frozenUntil = world.now + 7 * SECOND;
    Acquire acquire = acquire(60_000, true);
    world.run(7010);
    assertThat(acquire.result).isCompleted();
  }

  @Test
  void lockIsInDangerWhenAThirdOfItsLeaseIsLeft() {
    Grant grant = hold(9000, true);
    first.crash();
    world.run(5890);
    assertThat(grant.isInDanger(world.now)).isFalse();
    world.run(20);
    assertThat(grant.isInDanger(world.now)).isTrue();
  }

  @Test
  void nothingIsSentForADetachedLock() {
    Grant grant = hold(9000, true);
    grant.detach(new CompletableFuture<>(), world.now);
    restart();
    world.run(60_000);
    assertThat(first.received("KRC")).isEmpty();
    assertThat(grant.lost()).isNotDone();
  }

  @Test
  void repeatedGrantOfADetachedLockIsNotReleased() {
    repeatGrantAfter(grant -> grant.detach(new CompletableFuture<>(), world.now));
  }

  @Test
  void repeatedGrantOfARecordIsNotReleased() {
    repeatGrantAfter(grant -> {
      var finish = new Keep(world.machine, grant, 60_000, Keep.Purpose.FINAL, "done");
      grant.keep(finish, world.now);
      world.run(10);
      assertThat(finish.result).isCompleted();
    });
  }

  private void repeatGrantAfter(Consumer<Grant> passOn) {
    world = new World(2);
    World.Server silent = world.servers.get(0);
    silent.ignore("AP");
    world.servers.get(1).answer("F", "F door 101 60");
    Acquire acquire = acquire(30_000, true);
    world.run(1300);
    assertThat(silent.received("A")).hasSize(1);
    passOn.accept(acquire.result.getNow(null));
    for (int i = 0; i < 3000; i++) {
      world.machine.grantEnded("other-" + i); // A busy client forgets the token meanwhile.
    }
    world.say(silent.connections.get(0), "A door 101 30");
    world.run(60_000);
    assertThat(world.servers).allSatisfy(server -> assertThat(server.received("KRC")).isEmpty());
  }

  @Test
  void closingClientWaitsForAThreadToUnlock() {
    Grant grant = hold(9000, true);
    var handle = new Handle(this);
    handle.ownedBy(Thread.currentThread());
    grant.renewFor(handle);
    world.machine.close(world.now);
    world.run(500);
    assertThat(world.machine.mayEndClosing()).isFalse();
    world.release(grant);
    world.run(10);
    assertThat(first.received("R")).hasSize(1);
  }

  @Test
  void refusalsOfAnAccountHaveTheirOwnExceptions() {
    Grant grant = hold(30_000, true);
    first.answer("K", "E K door forbidden account shop");
    first.answer("A", "E A door over-quota account shop holds 10 locks");
    Acquire refused = acquire(30_000, true);
    world.run(30_000);
    assertThat(World.failure(refused.result))
        .isInstanceOf(OverQuotaException.class)
        .hasMessageContainingAll("door", "holds 10 locks");
    assertThat(first.received("K")).hasSize(7);
    assertThat(grant.lost()).isDone();
  }

  @Test
  void limitAfterTheHelloReachesTheCaller() {
    first.crash();
    first.recover();
    first.answer("H", "H 1 10.0.0.1:5625 -\nE ? ? limit account shop has 5 connections");
    Acquire acquire = acquireIfFree();
    world.run(1000);
    assertThat(World.failure(acquire.result))
        .isInstanceOf(NoConnectionException.class)
        .hasMessageContaining("has 5 connections");
  }

  @Test
  void reconnectIsReportedWithItsOutage() {
    var outage = new World(2);
    var reports = new ArrayList<String>();
    outage.machine.onReconnect =
        (address, nanos) -> reports.add(address + " " + Math.round(nanos / 3e9) * 3);
    outage.servers.get(1).crash();
    outage.run(7500);
    assertThat(reports).isEmpty();
    outage.servers.get(1).recover();
    outage.run(60_000);
    assertThat(reports).containsExactly("10.0.0.2:5625 9");
  }
}
