package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;
import io.github.stilelock.testing.SlowRelay;
import io.github.stilelock.testing.TestServer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.function.Function;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;

/** {@link SkipIfBusy} waits for its answer, which takes 300 ms here: SPEC.md 13.7. */
class SlowAnswerTest {
  private static final Duration HOUR = Duration.ofHours(1);

  static class Jobs {
    @WithLock(key = "#p0")
    @SkipIfBusy
    public Optional<String> withoutWait(String key) {
      return Optional.of(key);
    }

    @WithLock(key = "#p0", waitFor = "50ms")
    @SkipIfBusy
    public Optional<String> wait50(String key) {
      return Optional.of(key);
    }

    @WithLock(key = "#p0", waitFor = "400ms")
    @SkipIfBusy
    public Optional<String> wait400(String key) {
      return Optional.of(key);
    }

    @WithLock(key = "#p0", waitFor = "1s")
    @SkipIfBusy
    public Optional<String> wait1000(String key) {
      return Optional.of(key);
    }

    @WithLock(key = "#p0", waitFor = "2200ms")
    @SkipIfBusy
    public Optional<String> wait2200(String key) {
      return Optional.of(key);
    }
  }

  @AutoClose private final TestServer node = new TestServer();
  @AutoClose private final Stile near = Stile.builder(node.addresses()).retryFor(HOUR).connect();

  @AutoClose("shutdownNow")
  private final ExecutorService threads = Executors.newCachedThreadPool();

  @Test
  void methodIsSkippedOnlyIfItsKeyIsBusy() throws Exception {
    try (var relay = new SlowRelay(node);
        Stile far = Stile.builder(relay.address()).connectTimeout(HOUR).connect()) {
      new ApplicationContextRunner()
          .withUserConfiguration(WithLockPostProcessor.class)
          .withInitializer(context -> context.getBeanFactory().registerSingleton("stile", far))
          .withBean(Jobs.class)
          .run(context -> callSideBySide(context.getBean(Jobs.class)));
    }
  }

  private void callSideBySide(Jobs jobs) throws Exception {
    Map<String, Function<String, Optional<String>>> methods =
        Map.of(
            "0",
            jobs::withoutWait,
            "50",
            jobs::wait50,
            "400",
            jobs::wait400,
            "1000",
            jobs::wait1000,
            "2200",
            jobs::wait2200);
    List<StileLock> busy = new ArrayList<>();
    var calls = new LinkedHashMap<String, Future<Optional<String>>>();
    for (var method : methods.entrySet()) {
      busy.add(near.acquire("busy/" + method.getKey()));
      for (String key : List.of("free/" + method.getKey(), "busy/" + method.getKey())) {
        calls.put(key, threads.submit(() -> method.getValue().apply(key)));
      }
    }
    for (var call : calls.entrySet()) {
      boolean hasRun = call.getValue().get().isPresent();
      assertThat(hasRun).as(call.getKey()).isEqualTo(call.getKey().startsWith("free"));
    }
    busy.forEach(StileLock::close);
  }
}
