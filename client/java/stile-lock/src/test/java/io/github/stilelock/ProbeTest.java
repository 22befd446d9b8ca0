package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The probe before a lifeline: SPEC.md 13.29. */
class ProbeTest {
  private static final Duration PATIENCE = Duration.ofSeconds(60);

  private static Stile connect(IgnoringNode node) {
    return Stile.builder(node.address())
        .freeAfterExit(Duration.ZERO)
        .retryFor(PATIENCE)
        .connectTimeout(PATIENCE)
        .connect();
  }

  @Test
  void eachAttemptBeginsWithAProbeThatHasANewTie() throws Exception {
    try (var node = new IgnoringNode("A");
        Stile locks = connect(node)) {
      locks.acquireAsync("door", LockOptions.defaults());
      assertThat(node.ignored).succeedsWithin(PATIENCE);
      await().atMost(PATIENCE).until(() -> node.ties.size() == 2);
      await().atMost(PATIENCE).until(() -> node.resetTies.contains(node.ties.get(0)));
      String tie = node.ties.get(1);
      assertThat(node.ignored.get()).contains(tie);
      node.closeConnections();
      await().atMost(PATIENCE).until(() -> node.ties.size() >= 4);
      assertThat(node.ties.stream().limit(3)).doesNotHaveDuplicates();
      assertThat(node.ties.get(3)).isEqualTo(tie);
    }
  }

  @ParameterizedTest
  @ValueSource(ints = {0, 1})
  void addressIsNeverTriedAgainAfterIndirect(int directAnswers) throws Exception {
    try (var node = new IgnoringNode("U")) {
      node.directAnswers.set(directAnswers);
      try (Stile locks = connect(node)) {
        await().atMost(PATIENCE).until(() -> node.resetTies.size() == directAnswers + 1);
        node.closeConnections();
        locks.acquire("door");
        Thread.sleep(300);
        assertThat(node.ties).hasSize(directAnswers + 1);
      }
    }
  }
}
