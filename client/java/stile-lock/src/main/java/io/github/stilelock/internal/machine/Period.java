package io.github.stilelock.internal.machine;

import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.ZoneId;
import java.util.Collections;
import java.util.List;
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

  /** Returns by how much a change of the clocks can make the period longer than usual. */
  default Duration clockChange() {
    return Duration.ZERO;
  }

  /** Returns whether a record lasts longer than this period can explain, in any time zone. */
  default boolean isShorterThanRecord(Instant at, Instant until) {
    Duration longestRecord = longest().plus(clockChange()).plus(SKEW);
    return until.isAfter(at.plus(longestRecord));
  }

  /**
   * Returns the end of the period once the caller has the key.
   *
   * @param waitedUntil the end of an earlier record that the call has waited for, or else the call
   */
  default Instant untilAtGrant(Instant called, Instant waitedUntil, Instant granted) {
    // The record of a machine whose clock is ahead ends early: SPEC.md 13.23.
    return until(granted);
  }

  /** A duration. */
  record Fixed(Duration longest) implements Period {
    private static final Duration MAX_ALLOWANCE = Duration.ofSeconds(1);

    /** The allowance keeps the time that a grant takes from adding up over the periods. */
    @Override
    public Instant untilAtGrant(Instant called, Instant waitedUntil, Instant granted) {
      Duration allowance = Collections.min(List.of(longest.dividedBy(100), MAX_ALLOWANCE));
      return until(Collections.max(List.of(called, waitedUntil, granted.minus(allowance))));
    }

    @Override
    public Instant until(Instant called) {
      return called.plus(longest);
    }

    @Override
    public Instant horizon(Instant called, Duration wait) {
      return called.plus(wait);
    }
  }

  /** A length that divides an hour, aligned to the clock of a zone. */
  record Clock(ZoneId zone, Duration longest) implements Period {
    @Override
    public Instant until(Instant called) {
      Instant horizon = called.plus(SKEW);
      long offset = zone.getRules().getOffset(horizon).getTotalSeconds();
      long length = longest.toSeconds();
      long next = Math.floorDiv(horizon.getEpochSecond() + offset, length) + 1;
      return Instant.ofEpochSecond(next * length - offset);
    }

    @Override
    public Instant horizon(Instant called, Duration wait) {
      return called.plus(SKEW);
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

    @Override
    public Duration clockChange() {
      return Duration.ofHours(2);
    }
  }
}
