//! The periods of `run_once` (SPEC.md 13.23).

use std::time::{Duration, SystemTime};

#[cfg(feature = "calendar")]
use jiff::tz::TimeZone;

use crate::Result;
use crate::acquire::validate_duration;

/// Covers the differences between the clocks and the start times of machines.
const SKEW: Duration = Duration::from_secs(5);

/// The most time that the period of a duration may begin before the grant of its key.
const MAX_GRANT_DELAY: Duration = Duration::from_secs(1);

/// The most that daylight saving time adds to a day.
#[cfg(feature = "calendar")]
const CHANGE_OF_CLOCKS: Duration = Duration::from_hours(2);

/// How often a job runs.
///
/// With the feature `calendar`, a period is aligned to the clock: some minutes, an hour, a day, a
/// week or a month. Use an aligned period for a job that a scheduler starts.
///
/// A [`Duration`] counts from the start of each run. If a scheduler calls at the same interval, a
/// late run can make the next call skip the job.
#[derive(Clone, Debug)]
pub struct Period(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Duration(Duration),
    /// The most days that it has, and the name of the zone.
    #[cfg(feature = "calendar")]
    Calendar(u32, Option<String>),
    /// The number of minutes, and the name of the zone.
    #[cfg(feature = "calendar")]
    Clock(u32, Option<String>),
}

impl From<Duration> for Period {
    fn from(duration: Duration) -> Self {
        Self(Kind::Duration(duration))
    }
}

/// An aligned period follows the clock in `zone`: a name like `Europe/Madrid` or `UTC`, or `None` for
/// the zone of this machine. A call in its last 5 seconds belongs to the next period.
#[cfg(feature = "calendar")]
impl Period {
    /// Returns a period of so many minutes: with 15, it ends at :00, :15, :30 and :45.
    ///
    /// The number must divide 60. Otherwise [`run_once`](crate::Acquire::run_once) fails with
    /// [`InvalidInput`](crate::ErrorKind::InvalidInput).
    pub fn minutes(minutes: u32, zone: Option<&str>) -> Self {
        Self(Kind::Clock(minutes, zone.map(String::from)))
    }

    /// Returns the period of an hour, which ends at the full hour.
    pub fn hour(zone: Option<&str>) -> Self {
        Self::minutes(60, zone)
    }

    /// Returns the period of a day, which ends at midnight.
    pub fn day(zone: Option<&str>) -> Self {
        Self(Kind::Calendar(1, zone.map(String::from)))
    }

    /// Returns the period of a week from Monday.
    pub fn week(zone: Option<&str>) -> Self {
        Self(Kind::Calendar(7, zone.map(String::from)))
    }

    /// Returns the period of a month.
    pub fn month(zone: Option<&str>) -> Self {
        Self(Kind::Calendar(31, zone.map(String::from)))
    }
}

/// The period of one call.
pub(crate) struct Span {
    pub until: SystemTime,
    /// A record that ends after this is one of this period.
    pub horizon: SystemTime,
    pub wait: Duration,
    /// Servers that allow this lease can record any such period (SPEC.md 4.8).
    pub longest: Duration,
}

impl Period {
    /// Returns the length of a period that is not aligned.
    pub(crate) fn duration(&self) -> Option<Duration> {
        match self.0 {
            Kind::Duration(duration) => Some(duration),
            #[cfg(feature = "calendar")]
            Kind::Calendar(..) | Kind::Clock(..) => None,
        }
    }

    /// Returns the longest time from `at` to `until` in a record of this period, in any time zone.
    pub(crate) fn longest_record(&self) -> Duration {
        self.longest_length() + SKEW
    }

    fn longest_length(&self) -> Duration {
        match self.0 {
            Kind::Duration(duration) => duration,
            #[cfg(feature = "calendar")]
            Kind::Calendar(days, _) => Duration::from_hours(24) * days + CHANGE_OF_CLOCKS,
            #[cfg(feature = "calendar")]
            Kind::Clock(minutes, _) => Duration::from_mins(minutes.into()),
        }
    }

    pub(crate) fn span(&self, now: SystemTime, wait: Option<Duration>) -> Result<Span> {
        let wait = |left: Duration| wait.unwrap_or(SKEW).min(left / 2);
        #[cfg(feature = "calendar")]
        let aligned = |until: Result<SystemTime, jiff::Error>, longest| {
            let until = until.map_err(|error| {
                crate::Error::invalid(format!("{error}: give a zone like Europe/Madrid or UTC"))
            })?;
            let wait = wait(until.duration_since(now).unwrap_or_default());
            Ok(Span { until, horizon: now + SKEW, wait, longest })
        };
        match self.0 {
            Kind::Duration(longest) => {
                validate_duration("period", longest)?;
                let wait = wait(longest);
                Ok(Span { until: now + longest, horizon: now + wait, wait, longest })
            }
            #[cfg(feature = "calendar")]
            Kind::Calendar(days, ref zone) => {
                let longest = Duration::from_hours(24) * days;
                aligned(calendar_end(now + SKEW, days, zone.as_deref()), longest)
            }
            #[cfg(feature = "calendar")]
            Kind::Clock(minutes, _) if !60_u32.is_multiple_of(minutes) => {
                Err(crate::Error::invalid(format!(
                    "a period of {minutes} minutes does not divide an hour: \
                     give 1, 2, 3, 4, 5, 6, 10, 12, 15, 20, 30 or 60. For a schedule, use the \
                     longest period that fits between two starts, such as an hour for a job every \
                     6 hours"
                )))
            }
            #[cfg(feature = "calendar")]
            Kind::Clock(minutes, ref zone) => {
                aligned(clock_end(now + SKEW, minutes, zone.as_deref()), Duration::MAX)
            }
        }
    }
}

/// Returns the earliest start of a duration whose key was granted at this time. A caller that has
/// waited does not shorten the period, and the time of a prompt grant does not add up.
pub(crate) fn earliest_start(granted: SystemTime, duration: Duration) -> SystemTime {
    granted - MAX_GRANT_DELAY.min(duration / 100)
}

#[cfg(feature = "calendar")]
fn zone_of(name: Option<&str>) -> Result<TimeZone, jiff::Error> {
    name.map_or_else(TimeZone::try_system, TimeZone::get)
}

/// Keeps the offset that the zone has at `time`, so an hour that is repeated is a period of its own.
#[cfg(feature = "calendar")]
fn clock_end(
    time: SystemTime,
    minutes: u32,
    zone: Option<&str>,
) -> Result<SystemTime, jiff::Error> {
    let time = jiff::Timestamp::try_from(time)?;
    let offset = i64::from(zone_of(zone)?.to_offset(time).seconds());
    let length = i64::from(minutes) * 60;
    let elapsed = (time.as_second() + offset).rem_euclid(length);
    jiff::Timestamp::from_second(time.as_second() - elapsed + length)?.try_into()
}

#[cfg(feature = "calendar")]
fn calendar_end(
    time: SystemTime,
    days: u32,
    zone: Option<&str>,
) -> Result<SystemTime, jiff::Error> {
    let zone = zone_of(zone)?;
    let date = zone.to_datetime(time.try_into()?).date();
    let next = match days {
        1 => date.tomorrow(),
        7 => date.nth_weekday(1, jiff::civil::Weekday::Monday),
        _ => date.last_of_month().tomorrow(),
    };
    next?.to_zoned_datetime(zone)?.timestamp().try_into()
}
