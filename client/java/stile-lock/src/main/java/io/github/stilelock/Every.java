package io.github.stilelock;

import static java.util.Objects.requireNonNull;

import io.github.stilelock.internal.Period;
import io.github.stilelock.internal.Wire;
import java.time.DayOfWeek;
import java.time.Duration;
import java.time.ZoneId;
import java.time.temporal.TemporalAdjusters;

/**
 * The period of {@link Stile#runOnce}. A calendar period ends at midnight in its zone; a call in
 * its last 5 seconds counts for the next one. The servers' {@code --max-lease} must cover the
 * period: 24 hours for a day, 168 for a week, 744 for a month.
 */
public final class Every {
  final Period period;

  private Every(Period period) {
    this.period = period;
  }

  /** Returns a period that is counted from each call. */
  public static Every of(Duration period) {
    return new Every(new Period.Fixed(Duration.ofMillis(Wire.positiveMillis("period", period))));
  }

  /** Returns the day in this machine's time zone. */
  public static Every day() {
    return day(ZoneId.systemDefault());
  }

  /** Returns the day in a time zone. */
  public static Every day(ZoneId zone) {
    return new Every(new Period.Calendar(requireNonNull(zone, "zone"), 1, day -> day.plusDays(1)));
  }

  /** Returns the week from Monday in this machine's time zone. */
  public static Every week() {
    return week(ZoneId.systemDefault());
  }

  /** Returns the week from Monday in a time zone. */
  public static Every week(ZoneId zone) {
    var monday = TemporalAdjusters.next(DayOfWeek.MONDAY);
    return new Every(new Period.Calendar(requireNonNull(zone, "zone"), 7, day -> day.with(monday)));
  }

  /** Returns the month in this machine's time zone. */
  public static Every month() {
    return month(ZoneId.systemDefault());
  }

  /** Returns the month in a time zone. */
  public static Every month(ZoneId zone) {
    var first = TemporalAdjusters.firstDayOfNextMonth();
    return new Every(new Period.Calendar(requireNonNull(zone, "zone"), 31, day -> day.with(first)));
  }
}
