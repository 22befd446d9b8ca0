package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.NotGrantedException;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Calls during routine events: SPEC.md 13.7. Each client has the same tests. */
class RoutineTest {
  private static Terms terms(long waitMillis) {
    return new Terms("k", waitMillis, 30_000, 1, false, false);
  }

  private static void assertTimedOut(Acquire call, boolean unserved) {
    assertThat(World.failure(call.result()))
        .isInstanceOfSatisfying(
            NotGrantedException.class, e -> assertThat(e.isUnserved()).isEqualTo(unserved));
  }

  @ParameterizedTest
  @CsvSource({"-1, T k, true", "1000, T k held=5, true", "1000, T k, false"})
  void anAnswerOfTheActiveNodeDecides(long waitMillis, String answer, boolean busy) {
    var world = new World(2);
    World.Server cutOff = world.servers.get(0);
    cutOff.answer("A", "E A k no-active");
    world.servers.get(1).answer("A", answer);
    Acquire call = world.start(terms(waitMillis));
    world.run(10);
    assertTimedOut(call, !busy);
    assertThat(cutOff.received("A")).hasSize(1);
  }
}
