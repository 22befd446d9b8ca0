package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.LockView;
import io.github.stilelock.testing.TestServer;
import java.time.Duration;
import java.util.concurrent.locks.Lock;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.integration.support.locks.DistributedLock;
import org.springframework.integration.support.locks.LockRegistry;

/** What only Spring Integration 7 has. */
class DistributedLockTest {
  @AutoClose private final TestServer node = new TestServer();

  record User(
      LockRegistry<DistributedLock> distributed,
      LockRegistry<Lock> plain,
      LockRegistry<LockView> views,
      LockRegistry<?> any) {}

  @Test
  void eachTypeIsInjectedAndEachLockHasItsLease() {
    new ApplicationContextRunner()
        .withConfiguration(AutoConfigurations.of(StileAutoConfiguration.class))
        .withPropertyValues("stile.addresses=" + node.addresses())
        .withBean(User.class)
        .run(context -> {
          User user = context.getBean(User.class);
          assertThat(user.plain()).isInstanceOf(CompatibleLockRegistry.class);
          assertThat(user.any()).isSameAs(user.views());
          user.distributed().obtain("a").lock(Duration.ofHours(1));
          user.distributed().obtain("b").tryLock(Duration.ofMinutes(1), Duration.ofHours(2));
          context.getBean(CompatibleLockRegistry.class).renewLock("a", Duration.ofHours(3));
          assertThat(user.views().obtain("a").current().lease()).hasHours(3);
          assertThat(user.views().obtain("b").current().lease())
              .isGreaterThan(Duration.ofMinutes(119));
        });
  }
}
