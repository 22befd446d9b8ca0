package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.LockOptions;
import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;
import io.github.stilelock.testing.TestServer;
import java.time.Duration;
import java.util.ConcurrentModificationException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.springframework.dao.CannotAcquireLockException;
import org.springframework.integration.leader.Context;
import org.springframework.integration.leader.DefaultCandidate;
import org.springframework.integration.support.leader.LockRegistryLeaderInitiator;

class StileLockRegistryTest {
  @AutoClose private final TestServer node = new TestServer();
  @AutoClose private final Stile client = Stile.connect(node.addresses());
  private final StileLockRegistry registry = new StileLockRegistry(client);

  @Test
  void locksObtainedTwiceAreOneReentrantLock() throws Exception {
    registry.obtain("order 42").lock();
    assertThat(registry.executeLocked("order 42", () -> "nested")).isEqualTo("nested");
    assertThat(node.isHeld("order%2042")).isTrue();
    registry.obtain("order 42").unlock();
    await().until(() -> !node.isHeld("order%2042"));
  }

  @Test
  void firstValidKeyThatIsRewrittenGetsAWarning() {
    try (var warnings = new Warnings("the LockRegistry")) {
      List.of("plain", "not valid", "josé", "a%20b").forEach(registry::obtain);
      assertThat(warnings.lines)
          .singleElement()
          .asString()
          .contains("takes the key \"jos%C3%A9\" for \"josé\"");
    }
  }

  @Test
  void refusesKeysThatMayDifferBetweenMachines() {
    assertThatThrownBy(() -> registry.obtain(new Object()))
        .isInstanceOf(IllegalArgumentException.class);
  }

  @Test
  void electsOneLeaderAtATime() {
    var first = new LockRegistryLeaderInitiator(registry);
    var second = new LockRegistryLeaderInitiator(registry);
    try {
      first.start();
      await().until(() -> first.getContext().isLeader());
      second.start();
      await().during(Duration.ofMillis(700)).until(() -> !second.getContext().isLeader());
      first.stop();
      await().until(() -> second.getContext().isLeader());
    } finally {
      first.destroy();
      second.destroy();
    }
  }

  @Test
  void leaderStepsDownBeforeItsLeaseEnds() {
    var options = LockOptions.defaults().withLease(Duration.ofSeconds(6));
    var brief = new StileLockRegistry(client, "", options);
    var term = new CompletableFuture<StileLock>();
    var lost = new AtomicBoolean();
    var initiator =
        new LockRegistryLeaderInitiator(
            brief,
            new DefaultCandidate() {
              @Override
              public void onGranted(Context context) {
                term.complete(brief.obtain("leader").current());
              }
            });
    initiator.setHeartBeatMillis(50);
    initiator.start();
    term.join().onLost(() -> lost.set(true));
    node.kill(0);
    await().atMost(Duration.ofSeconds(30)).until(() -> !initiator.getContext().isLeader());
    await().during(Duration.ofMillis(200)).until(() -> !lost.get());
    initiator.destroy();
  }

  @Test
  void leaderStepsDownWhenItsClientFails() {
    var options = LockOptions.defaults().withLease(Duration.ofHours(1));
    var initiator = new LockRegistryLeaderInitiator(new StileLockRegistry(client, "", options));
    try {
      initiator.setHeartBeatMillis(50);
      initiator.start();
      await().until(() -> initiator.getContext().isLeader());
      var cause = new IllegalStateException("broken");
      Faults.breakClient(client, cause);
      await().until(() -> !initiator.getContext().isLeader());
      assertThatThrownBy(registry.obtain("door")::lock).hasCause(cause);
    } finally {
      initiator.destroy();
    }
  }

  @Test
  void compatibleLocksHaveSpringsExceptions() throws Exception {
    var compatible = new CompatibleLockRegistry(client);
    CompatibleLock lock = compatible.obtain("door");
    assertThat(lock).isEqualTo(compatible.obtain("door")).isNotEqualTo(compatible.obtain("gate"));
    assertThatThrownBy(() -> compatible.renewLock("door"))
        .isInstanceOf(IllegalMonitorStateException.class);
    lock.lock();
    compatible.renewLock("door");
    node.breakLock("door");
    assertThatThrownBy(() -> compatible.renewLock("door"))
        .isInstanceOf(IllegalStateException.class);
    assertThatThrownBy(lock::tryLock).isInstanceOf(CannotAcquireLockException.class);
    assertThatThrownBy(lock::unlock).isInstanceOf(ConcurrentModificationException.class);
  }
}
