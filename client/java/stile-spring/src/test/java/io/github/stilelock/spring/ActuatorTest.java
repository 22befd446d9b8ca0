package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.Stile;
import io.github.stilelock.StileEvent;
import io.github.stilelock.StileLock;
import io.github.stilelock.testing.StileTest;
import io.github.stilelock.testing.TestServer;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.binder.MeterBinder;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.FilteredClassLoader;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.ApplicationContext;
import org.springframework.test.util.ReflectionTestUtils;

@StileTest
class ActuatorTest {
  private static final Duration PATIENCE = Duration.ofSeconds(60);

  private static ApplicationContextRunner runner(TestServer server) {
    return new ApplicationContextRunner()
        .withConfiguration(AutoConfigurations.of(StileAutoConfiguration.class))
        .withPropertyValues("stile.addresses=" + server.addresses(), "stile.retry-for=1h");
  }

  /** The types differ between Boot 3 and 4. */
  private static String health(ApplicationContext context) {
    Object health =
        ReflectionTestUtils.invokeMethod(context.getBean("stileHealthIndicator"), "health");
    return health.toString();
  }

  @Test
  void metersCountEachKindOfEvent(TestServer server) {
    var events = new CopyOnWriteArrayList<StileEvent>();
    runner(server)
        .withBean(StileEventListener.class, () -> events::add)
        .run(context -> {
          var meters = new SimpleMeterRegistry();
          context.getBean(MeterBinder.class).bindTo(meters);
          Stile client = context.getBean(Stile.class);
          StileLock lock = client.acquire("door");
          assertThatThrownBy(() -> client.acquire("door", Duration.ofMillis(50)))
              .isInstanceOf(NotGrantedException.class);
          server.breakLock("door");
          assertThatThrownBy(lock::release).isInstanceOf(LeaseLostException.class);
          server.restart();
          await().atMost(PATIENCE).until(() -> meters.counter("stile.reconnects").count() > 0);
          client.close();
          assertThatThrownBy(() -> client.acquire("door"));

          for (String outcome : new String[] {"granted", "not_granted", "error"}) {
            assertThat(meters.timer("stile.wait.duration", "outcome", outcome).count())
                .as(outcome)
                .isOne();
          }
          assertThat(meters.timer("stile.hold.duration").count()).isOne();
          assertThat(meters.timer("stile.hold.duration").totalTime(TimeUnit.MILLISECONDS))
              .isGreaterThanOrEqualTo(50);
          assertThat(meters.counter("stile.losses").count()).isOne();
          assertThat(events).extracting(StileEvent::kind).contains(StileEvent.Kind.values());
        });
  }

  @Test
  void healthFollowsTheServer(TestServer server) {
    runner(server)
        .run(context -> {
          await().atMost(PATIENCE).until(() -> health(context).startsWith("UP"));
          server.kill(0);
          assertThat(health(context)).startsWith("DOWN").contains("no active node");
          server.start(0);
          await().atMost(PATIENCE).until(() -> health(context).startsWith("UP"));
        });
  }

  @Test
  void failedClientIsDownAndSaysWhy(TestServer server) {
    runner(server)
        .run(context -> {
          Faults.breakClient(context.getBean(Stile.class), new IllegalStateException("broken"));
          assertThat(health(context)).startsWith("DOWN").contains("has failed", "broken");
        });
  }

  @Test
  void accountWithoutARightToTheKeyNeedsAnActiveNodeToo(@TempDir Path directory) throws Exception {
    Path secret = Files.writeString(directory.resolve("secret"), "open-sesame-open-sesame");
    Path accounts =
        Files.writeString(directory.resolve("accounts"), "shop: {secret-file: secret, keys: [a/]}");
    try (var server = new TestServer(3, "--replication=quorum", "--accounts-file=" + accounts)) {
      runner(server)
          .withPropertyValues("stile.secret-file=" + secret)
          .run(context -> {
            await().atMost(PATIENCE).until(() -> health(context).startsWith("UP"));
            int active = server.active();
            server.kill((active + 1) % 3);
            server.kill(active);
            await().atMost(PATIENCE).until(() -> health(context).startsWith("DOWN"));
            assertThat(health(context)).startsWith("DOWN");
          });
    }
  }

  @Test
  void librariesAreOptionalAndHealthCanBeTurnedOff(TestServer server) {
    runner(server)
        .withClassLoader(
            new FilteredClassLoader(
                MeterRegistry.class.getPackageName(),
                "org.springframework.boot.health",
                "org.springframework.boot.actuate"))
        .run(context ->
            assertThat(context)
                .hasSingleBean(Stile.class)
                .doesNotHaveBean("stileMetrics")
                .doesNotHaveBean("stileHealthIndicator"));
    for (String property : new String[] {"stile", "defaults"}) {
      runner(server)
          .withPropertyValues("management.health." + property + ".enabled=false")
          .run(context -> assertThat(context).doesNotHaveBean("stileHealthIndicator"));
    }
  }
}
