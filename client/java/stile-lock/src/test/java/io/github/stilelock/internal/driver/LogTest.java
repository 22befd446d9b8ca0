package io.github.stilelock.internal.driver;

import static io.github.stilelock.internal.machine.Timers.NEVER;
import static io.github.stilelock.internal.machine.Timers.SECOND;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.internal.machine.Warning;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.ResourceBundle;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** The queue of the log: SPEC.md 13.34. */
class LogTest implements System.Logger {
  private static final Duration PATIENCE = Duration.ofSeconds(60);

  private final List<String> lines = new CopyOnWriteArrayList<>();
  private final List<Thread> writers = new CopyOnWriteArrayList<>();
  private final Log log = new Log(this);
  private volatile Consumer<String> afterLine = message -> {};

  @Override
  public String getName() {
    return "test";
  }

  @Override
  public boolean isLoggable(Level level) {
    return true;
  }

  @Override
  public void log(Level level, ResourceBundle bundle, String message, Throwable thrown) {
    writers.add(Thread.currentThread());
    lines.add(level + " " + message);
    afterLine.accept(message);
  }

  @Override
  public void log(Level level, ResourceBundle bundle, String message, Object... parameters) {
    log(level, bundle, message, (Throwable) null);
  }

  private void awaitLines(int count) {
    await().atMost(PATIENCE).until(() -> lines.size() >= count);
  }

  @Test
  void blockedLoggerStopsNoThreadThatQueuesAndItsDroppedLinesAreCounted() throws Exception {
    var unblocked = new CompletableFuture<Void>();
    afterLine = message -> unblocked.join();
    log.add(Level.DEBUG, "first", null);
    awaitLines(1);
    IntStream.range(0, 1005).forEach(i -> log.add(Level.WARNING, "line " + i, null));
    unblocked.complete(null);
    awaitLines(1002);

    var expected = new ArrayList<>(List.of("DEBUG first"));
    IntStream.range(0, 1000).forEach(i -> expected.add("WARNING line " + i));
    expected.add("WARNING 5 log lines were dropped");
    assertThat(lines).isEqualTo(expected);
    writers.get(0).join();
  }

  @Test
  void callerWritesItsOwnWarningAlsoIfTheLoggerWarnsAndThrows() {
    afterLine =
        message -> {
          if (message.equals("outer")) {
            log.warn("inner");
            log.add(Level.INFO, "last", null);
          }
          throw new AssertionError("broken");
        };
    log.warn("outer");
    assertThat(writers.get(0)).isSameAs(Thread.currentThread());
    awaitLines(3);
    assertThat(lines).containsExactly("WARNING outer", "WARNING inner", "INFO last");
  }

  @Test
  void closingLogsTheCountOfSimilarWarnings() {
    IntStream.range(0, 5000).forEach(i -> log.warnLater("lost", "lost " + i, null));
    log.logCounts(NEVER);
    awaitLines(11);
    assertThat(lines)
        .endsWith("WARNING lost 9", "WARNING 4990 similar warnings were left out: lost");
  }

  @Test
  void tenSimilarWarningsAreLoggedInTenSeconds() {
    List<Long> due = new ArrayList<>();
    var similar = new Warning(lines::add, due::add);
    assertThat(similar.admit("rare", 0)).isTrue();
    assertThat(due).isEmpty();
    assertThat(admitted(similar, "a", SECOND)).isEqualTo(10);
    assertThat(admitted(similar, "b", 2 * SECOND)).isEqualTo(10);
    assertThat(admitted(similar, "a", 11 * SECOND - 1)).isZero();
    assertThat(due).containsExactly(11 * SECOND, 12 * SECOND);
    assertThat(admitted(similar, "a", 11 * SECOND)).isEqualTo(10);
    assertThat(lines).containsExactly("40 similar warnings were left out: a");
    similar.expire(12 * SECOND);
    assertThat(lines).hasSize(2).endsWith("15 similar warnings were left out: b");
    assertThat(due).hasSize(3).endsWith(21 * SECOND);
  }

  private static long admitted(Warning similar, String text, long now) {
    return IntStream.range(0, 25).filter(i -> similar.admit(text, now)).count();
  }
}
