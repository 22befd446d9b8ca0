package io.github.stilelock.internal;

import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.ZoneId;
import java.util.function.UnaryOperator;

/** The period of a job that runs once: the table in SPEC.md 13.23. */
public interface Period {
  /** What the clocks of machines may differ by. */
  Duration SKEW = Duration.ofSeconds(5);

  /** Returns the end of the period of a call. */
  Instant until(Instant called);

  /** Returns the instant after which a record must end to be one of the call's period. */
  Instant horizon(Instant called, Duration wait);

  /** Returns the most that the servers' longest lease needs to be. */
  Duration longest();

  /** A duration from the call. */
  record Fixed(Duration longest) implements Period {
    @Override
    public Instant until(Instant called) {
      return called.plus(longest);
    }

    @Override
    public Instant horizon(Instant called, Duration wait) {
      return called.plus(wait);
    }
  }

  /** At most this many days, up to the first day of the next period. */
  record Calendar(ZoneId zone, int days, UnaryOperator<LocalDate> next) implements Period {
    @Override
    public Instant until(Instant called) {
      return next.apply(LocalDate.ofInstant(called.plus(SKEW), zone))
          .atStartOfDay(zone)
          .toInstant();
    }

    @Override
    public Instant horizon(Instant called, Duration wait) {
      return called.plus(SKEW);
    }

    @Override
    public Duration longest() {
      return Duration.ofDays(days);
    }
  }
}
