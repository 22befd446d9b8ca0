package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.stilelock.internal.driver.Log;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

class LeaderWorkTest extends WithServer {
  private static final String WARNING =
      "lead \"boss\": the work has returned at once, which ends the term, so anything that it has"
          + " started runs without the lock. Let the work wait until it is interrupted";

  private final Warnings log = new Warnings();

  @AutoClose
  private final Stile client = Stile.builder(node.addresses()).retryFor(HOUR).logger(log).connect();

  /** Runs the work in this many terms, and resigns in the next term. */
  private void lead(int terms, LockedRunnable<Exception> work) {
    var left = new AtomicInteger(terms);
    LockedRunnable<Exception> limited =
        term -> {
          if (left.getAndDecrement() == 0) {
            throw new InterruptedException();
          }
          work.run(term);
        };
    assertThatThrownBy(() -> client.lead("boss", limited)).isInstanceOf(InterruptedException.class);
  }

  private List<String> warningsOfLead() {
    return log.messages.stream().filter(message -> message.startsWith("lead ")).toList();
  }

  @Test
  void workThatReturnsAtOnceGetsOneWarningForEachCall() {
    lead(2, term -> {});
    assertThat(warningsOfLead()).containsExactly(WARNING);
    lead(1, term -> {});
    assertThat(warningsOfLead()).containsExactly(WARNING, WARNING);
  }

  @Test
  void workThatFailsOrIsToldToStopGetsNoWarning() throws Exception {
    lead(1, term -> Integer.parseInt("x"));
    lead(1, this::lose);
    lead(1, term -> Thread.currentThread().interrupt());
    client.lead("boss", term -> client.close());
    assertThat(warningsOfLead()).isEmpty();
  }

  @Test
  void workThatLastsASecondGetsNoWarning() throws Exception {
    var clock = new AtomicLong();
    try (StileLock term = client.acquire("boss")) {
      for (long millis : List.of(1000L, 999L)) {
        long nanos = Duration.ofMillis(millis).toNanos();
        var work = new LeaderWork(lock -> clock.addAndGet(nanos), clock::get);
        work.run(term);
        work.warnIfReturnedAtOnce(new Log(log), "after/" + millis);
      }
    }
    assertThat(warningsOfLead()).singleElement().asString().contains("after/999");
  }
}
