package io.github.stilelock;

import static java.util.Objects.requireNonNull;

import io.github.stilelock.internal.machine.Period;
import io.github.stilelock.internal.machine.Wire;
import java.time.DayOfWeek;
import java.time.Duration;
import java.time.ZoneId;
import java.time.temporal.TemporalAdjusters;

/**
 * The period of {@link Stile#runOnce}. For a job that a schedule starts, use a period that is
 * aligned to the clock: {@link #minutes}, {@link #hour}, {@link #day}, {@link #week} or {@link
 * #month}. A call in the last 5 seconds of such a period counts for the next one.
 *
 * <p>A period can be up to 372 days long. If the account has a {@code max-lease}, that must cover
 * the period: 24 hours for a day, 168 for a week, 744 for a month. With a share, and below cluster
 * version 5, so must the servers' {@code --max-lease}.
 */
public final class Every {
  final Period period;

  private Every(Period period) {
    this.period = period;
  }

  /**
   * Returns a period that begins with each run. A call that comes early waits for the end of the
   * period if its wait allows that, which is 5 seconds by default. Otherwise it is skipped, so one
   * late start of a scheduled job can cost the next run.
   */
  public static Every of(Duration period) {
    return new Every(new Period.Fixed(Duration.ofMillis(Wire.positiveMillis("period", period))));
  }

  /** Returns the minute of the clock. */
  public static Every minute() {
    return minutes(1);
  }

  /** Calls {@link #minutes(int, ZoneId)} with this machine's time zone. */
  public static Every minutes(int minutes) {
    return minutes(minutes, ZoneId.systemDefault());
  }

  /**
   * Returns a part of the hour in a time zone. With 15, periods end at :00, :15, :30 and :45.
   *
   * @throws IllegalArgumentException if the number does not divide 60
   */
  public static Every minutes(int minutes, ZoneId zone) {
    if (minutes < 1 || 60 % minutes != 0) {
      throw new IllegalArgumentException(
          ("%d minutes do not divide an hour: give 1, 2, 3, 4, 5, 6, 10, 12, 15, 20, 30 or 60. For"
                  + " a schedule, use the longest period that fits between two starts, such as"
                  + " Every.hour() for a job every 6 hours")
              .formatted(minutes));
    }
    return new Every(new Period.Clock(requireNonNull(zone, "zone"), Duration.ofMinutes(minutes)));
  }

  /** Returns the hour in this machine's time zone. */
  public static Every hour() {
    return minutes(60);
  }

  /** Returns the hour in a time zone. */
  public static Every hour(ZoneId zone) {
    return minutes(60, zone);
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
