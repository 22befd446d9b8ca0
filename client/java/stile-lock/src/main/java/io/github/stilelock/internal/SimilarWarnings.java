package io.github.stilelock.internal;

import static io.github.stilelock.internal.Timers.NEVER;
import static io.github.stilelock.internal.Timers.SECOND;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.Consumer;

/** Limits the warnings that one cause gives for many locks or calls: SPEC.md 13.34. */
final class SimilarWarnings {
  private static final int MAX_SIMILAR = 10;
  private static final long PERIOD = 10 * SECOND;

  private static final class Period {
    final long end;
    long count;

    Period(long end) {
      this.end = end;
    }
  }

  /** By text. All periods have the same length, so the first entry ends first. */
  private final Map<String, Period> periods = new LinkedHashMap<>();

  private final Consumer<String> warn;

  SimilarWarnings(Consumer<String> warn) {
    this.warn = warn;
  }

  /** Counts a warning, and returns whether it is logged. The text is the same for every lock. */
  boolean admit(String text, long now) {
    expire(now);
    Period period = periods.computeIfAbsent(text, unused -> new Period(now + PERIOD));
    period.count++;
    return period.count <= MAX_SIMILAR;
  }

  /** Returns when the next count is due; never, if no warning was left out. */
  long next() {
    for (Period period : periods.values()) {
      if (period.count > MAX_SIMILAR) {
        return period.end;
      }
    }
    return NEVER;
  }

  /** Logs the counts of the periods that have ended. */
  void expire(long now) {
    var entries = periods.entrySet().iterator();
    while (entries.hasNext()) {
      var entry = entries.next();
      if (now < entry.getValue().end) {
        return;
      }
      entries.remove();
      long leftOut = entry.getValue().count - MAX_SIMILAR;
      if (leftOut > 0) {
        warn.accept(leftOut + " similar warnings were left out: " + entry.getKey());
      }
    }
  }
}
