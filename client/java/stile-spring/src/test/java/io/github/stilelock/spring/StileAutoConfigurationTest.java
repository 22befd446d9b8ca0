package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.stilelock.ClientClosedException;
import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;
import io.github.stilelock.testing.TestCertificate;
import io.github.stilelock.testing.TestServer;
import jakarta.annotation.PreDestroy;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.FilteredClassLoader;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.DependsOn;
import org.springframework.dao.CannotAcquireLockException;
import org.springframework.integration.support.locks.DefaultLockRegistry;
import org.springframework.integration.support.locks.ExpirableLockRegistry;
import org.springframework.integration.support.locks.LockRegistry;
import org.springframework.integration.support.locks.RenewableLockRegistry;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

class StileAutoConfigurationTest {
  private final ApplicationContextRunner unconfigured =
      new ApplicationContextRunner()
          .withConfiguration(AutoConfigurations.of(StileAutoConfiguration.class));
  private final ApplicationContextRunner runner =
      unconfigured.withPropertyValues("stile.addresses[0]=127.0.0.1:1");

  @EnableAutoConfiguration
  static class Application {}

  @Test
  void applicationLocksWithMutualTlsAndASecret(@TempDir Path directory) throws Exception {
    var tls = TestCertificate.create(directory);
    Path secret = Files.writeString(directory.resolve("secret"), "open-sesame\n");
    Stile client;
    try (TestServer node =
            tls.startNode("--tls-client-ca=" + tls.certificate(), "--secret-file=" + secret);
        var application =
            SpringApplication.run(
                Application.class,
                "--stile.addresses=" + node.addresses(),
                "--stile.secret-file=" + secret,
                "--stile.retry-for=60s",
                "--stile.registry.key-prefix=shop/",
                "--stile.registry.lease=5m",
                "--stile.ssl-bundle=locks",
                "--spring.ssl.bundle.pem.locks.truststore.certificate=" + tls.certificate(),
                "--spring.ssl.bundle.pem.locks.keystore.certificate=" + tls.certificate(),
                "--spring.ssl.bundle.pem.locks.keystore.private-key=" + tls.key())) {
      client = application.getBean(Stile.class);
      var registry = application.getBean(StileLockRegistry.class);
      StileLock lock = registry.executeLocked(42, () -> registry.obtain(42).current());
      assertThat(lock.key()).isEqualTo("shop/42");
      assertThat(lock.lease()).isGreaterThan(Duration.ofMinutes(4));
    }
    assertThatThrownBy(() -> client.acquire("door")).isInstanceOf(ClientClosedException.class);
  }

  @Test
  void fastReleaseDoesNotWaitForTheAnswer() {
    try (var node = new TestServer()) {
      unconfigured
          .withPropertyValues(
              "stile.addresses=" + node.addresses(),
              "stile.retry-for=60s",
              "stile.fast-release=true")
          .run(context -> {
            StileLock lock = freshlyBroken(context.getBean(Stile.class), node);
            assertThatCode(lock::close).doesNotThrowAnyException();
          });
    }
  }

  /** A release is fast only within a second of its grant, so a slow break gets a new grant. */
  private static StileLock freshlyBroken(Stile client, TestServer node) throws Exception {
    while (true) {
      long start = System.nanoTime();
      StileLock lock = client.acquire("door");
      node.breakLock("door");
      if (Duration.ofNanos(System.nanoTime() - start).toMillis() < 500) {
        return lock;
      }
      lock.detach();
    }
  }

  @Test
  void maxHoldIsTheDefaultOfEachLock() {
    try (var node = new TestServer()) {
      unconfigured
          .withPropertyValues(
              "stile.addresses=" + node.addresses(), "stile.retry-for=60s", "stile.max-hold=1ms")
          .run(context -> {
            StileLock lock = context.getBean(Stile.class).acquire("door");
            var lost = new CompletableFuture<Boolean>();
            lock.onLost(() -> lost.complete(true));
            lost.get();
            assertThatThrownBy(lock::close).hasMessageContaining("maxHold");
          });
    }
  }

  @Test
  void propertiesAgainstStuckLocksMayBeRelaxedButNotMisspelt() {
    runner
        .withPropertyValues("stile.maxHold=1m", "stile.free_after_exit=2s")
        .run(context ->
            assertThat(context.getBean(StileProperties.class))
                .returns(Duration.ofMinutes(1), StileProperties::maxHold)
                .returns(Duration.ofSeconds(2), StileProperties::freeAfterExit));
    runner
        .withPropertyValues("stile.max-holt=1m")
        .run(context -> assertThat(context).getFailure().hasStackTraceContaining("stile.max-holt"));
  }

  @Test
  void freeAfterExitIsChecked() {
    runner
        .withPropertyValues("stile.free-after-exit=2")
        .run(context ->
            assertThat(context).getFailure().hasMessageContaining("stile.free-after-exit"));
    runner
        .withPropertyValues("stile.free-after-exit=-2s")
        .run(context -> assertThat(context).getFailure().hasMessageContaining("freeAfterExit is"));
  }

  @Test
  void addressesAreRequired() {
    unconfigured.run(
        context -> assertThat(context).getFailure().hasMessageContaining("set stile.addresses"));
  }

  @Test
  void misspelledPropertyIsAnError() {
    runner
        .withPropertyValues("stile.tsl=true")
        .run(context -> assertThat(context).getFailure().hasStackTraceContaining("stile.tsl"));
  }

  @Test
  void ownRegistryWins() {
    runner
        .withBean(DefaultLockRegistry.class)
        .run(context -> assertThat(context).doesNotHaveBean(StileLockRegistry.class));
  }

  @Test
  void ownClientNeedsNoProperties() {
    unconfigured
        .withBean("own", Stile.class, () -> Stile.connect("127.0.0.1:1"))
        .run(context ->
            assertThat(context).hasSingleBean(Stile.class).hasSingleBean(StileLockRegistry.class));
  }

  @Test
  void springIntegrationIsOptional() {
    runner
        .withClassLoader(new FilteredClassLoader(LockRegistry.class))
        .run(context ->
            assertThat(context).hasSingleBean(Stile.class).doesNotHaveBean("stileLockRegistry"));
  }

  @Test
  void canBeTurnedOff() {
    unconfigured
        .withPropertyValues("stile.enabled=false")
        .run(context -> assertThat(context).doesNotHaveBean(Stile.class));
    runner
        .withPropertyValues(
            "stile.enabled=true", "stile.connect-timeout=2s", "stile.registry.lease=30000")
        .run(context -> assertThat(context).hasSingleBean(Stile.class));
  }

  @Test
  void leaseWithoutAUnitIsRefused() {
    runner
        .withPropertyValues("stile.registry.lease=30")
        .run(context -> assertThat(context).getFailure().hasStackTraceContaining("write 30s"));
  }

  @Test
  void secretFileFollowsTheRuleOfTheServers(@TempDir Path directory) throws Exception {
    Path file = Files.writeString(directory.resolve("secret"), "open sesame\n");
    runner
        .withPropertyValues("stile.secret-file=" + file)
        .run(
            context -> assertThat(context).getFailure().hasMessageContaining("line 1 has a space"));
  }

  @SuppressWarnings("rawtypes")
  record RawUser(
      LockRegistry plain, ExpirableLockRegistry expirable, RenewableLockRegistry renewable) {}

  @Test
  void registriesAreInjectedByTheirInterfaces() {
    runner
        .withBean(RawUser.class)
        .run(context -> {
          RawUser user = context.getBean(RawUser.class);
          assertThat(user.plain()).isInstanceOf(StileLockRegistry.class);
          assertThat(user.expirable()).isSameAs(user.renewable());
          assertThatThrownBy(user.expirable().obtain("door")::lock)
              .isInstanceOf(CannotAcquireLockException.class);
        });
  }

  @Test
  void clientOutlivesASchedulerThatWasDeclaredFirst() {
    var client = new AtomicReference<Stile>();
    var closedFirst = new CompletableFuture<Boolean>();
    @SuppressWarnings("serial")
    var scheduler =
        new ThreadPoolTaskScheduler() {
          @Override
          public void destroy() {
            closedFirst.complete(client.get().isClosed());
            super.destroy();
          }
        };
    runner
        .withBean(ThreadPoolTaskScheduler.class, () -> scheduler)
        .run(context -> client.set(context.getBean(Stile.class)));
    assertThat(closedFirst).isCompletedWithValue(false);
    assertThat(client.get().isClosed()).isTrue();
  }

  static class Store {
    @WithLock(key = "'flush'")
    public String flush() {
      return CurrentLock.get().key();
    }
  }

  record Buffer(Store store, CompletableFuture<String> flushed) {
    @PreDestroy
    void flushTheRest() {
      flushed.complete(store.flush());
    }
  }

  @Test
  void clientOutlivesTheCallersOfLockedMethods() {
    var flushed = new CompletableFuture<String>();
    try (var node = new TestServer()) {
      unconfigured
          .withPropertyValues("stile.addresses=" + node.addresses(), "stile.retry-for=60s")
          .withUserConfiguration(WithLockPostProcessor.class, Store.class, Buffer.class)
          .withInitializer(
              context -> context.getBeanFactory().registerSingleton("flushed", flushed))
          .run(context -> assertThat(context).hasNotFailed());
    }
    assertThat(flushed).isCompletedWithValue("flush");
  }

  static class ClientAfterStore {
    @Bean
    Store store() {
      return new Store();
    }

    @Bean
    @DependsOn("store")
    Stile client() {
      return Stile.connect("127.0.0.1:1");
    }
  }

  @Test
  void clientMayDependOnABeanWithLockedMethods() {
    new ApplicationContextRunner()
        .withUserConfiguration(WithLockPostProcessor.class, ClientAfterStore.class)
        .run(context -> assertThat(context).hasNotFailed());
  }
}
