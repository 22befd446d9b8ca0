package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.Stile;
import io.github.stilelock.testing.Node;
import java.time.Duration;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.springframework.integration.support.leader.LockRegistryLeaderInitiator;

class StileLockRegistryTest {
  @AutoClose private final Node node = Node.start();
  @AutoClose private final Stile client = Stile.connect(node.address());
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
}
