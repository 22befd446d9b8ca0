package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.SECOND;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.LongConsumer;

/** Limits the warnings that one cause gives for many locks or calls: SPEC.md 13.34. */
public final class Warning {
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
  private final LongConsumer expireAt;

  public Warning(Consumer<String> warn, LongConsumer expireAt) {
    this.warn = warn;
    this.expireAt = expireAt;
  }

  /** Counts a warning, and returns whether it is logged. The text is the same for every lock. */
  public boolean admit(String text, long now) {
    expire(now);
    Period period = periods.computeIfAbsent(text, unused -> new Period(now + PERIOD));
    period.count++;
    if (period.count == MAX_SIMILAR + 1) {
      expireAt.accept(period.end);
    }
    return period.count <= MAX_SIMILAR;
  }

  /** Logs the counts of the periods that have ended. */
  public void expire(long now) {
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
