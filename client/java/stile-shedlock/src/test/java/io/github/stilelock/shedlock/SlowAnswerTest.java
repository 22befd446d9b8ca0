package io.github.stilelock.shedlock;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.Stile;
import io.github.stilelock.testing.SlowRelay;
import io.github.stilelock.testing.TestServer;
import java.time.Duration;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import org.junit.jupiter.api.Test;

/** The provider waits for its answer, which takes 300 ms here: SPEC.md 13.7. */
class SlowAnswerTest {
  private static final Duration HOUR = Duration.ofHours(1);

  @Test
  void taskIsSkippedOnlyIfItsKeyIsBusy() throws Exception {
    try (var node = new TestServer();
        var relay = new SlowRelay(node);
        Stile far = Stile.builder(relay.address()).connectTimeout(HOUR).connect()) {
      var provider = new StileLockProvider(far);
      var task = new LockConfiguration(ClockProvider.now(), "job", HOUR, Duration.ZERO);
      assertThat(provider.lock(task)).isPresent();
      assertThat(provider.lock(task)).isEmpty();
    }
  }
}
