//! The periods of `once` (SPEC.md 13.23).

use std::time::{Duration, SystemTime};

use crate::Result;
use crate::acquire::validate_duration;

/// Covers the differences between the clocks and the start times of machines.
const SKEW: Duration = Duration::from_secs(5);

/// How often a job runs: a [`Duration`] that counts from the call or, with the feature `calendar`,
/// a day, a week or a month.
#[derive(Clone, Debug)]
pub struct Period(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Duration(Duration),
    /// The most days that it has, and the name of the zone.
    #[cfg(feature = "calendar")]
    Calendar(u32, Option<String>),
}

impl From<Duration> for Period {
    fn from(duration: Duration) -> Self {
        Self(Kind::Duration(duration))
    }
}

/// A period of the calendar ends at midnight in `zone`: a name like `Europe/Madrid` or `UTC`, or
/// `None` for the zone of this machine. A call in its last 5 seconds belongs to the next one.
#[cfg(feature = "calendar")]
impl Period {
    /// Returns the period of a day.
    pub fn day(zone: Option<&str>) -> Self {
        Self(Kind::Calendar(1, zone.map(String::from)))
    }

    /// Returns the period of a week from Monday. The servers need a `--max-lease` of 168 hours.
    pub fn week(zone: Option<&str>) -> Self {
        Self(Kind::Calendar(7, zone.map(String::from)))
    }

    /// Returns the period of a month. The servers need a `--max-lease` of 744 hours.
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
    pub(crate) fn span(&self, now: SystemTime, wait: Option<Duration>) -> Result<Span> {
        let wait = |left: Duration| wait.unwrap_or(SKEW).min(left / 2);
        match self.0 {
            Kind::Duration(longest) => {
                validate_duration("period", longest)?;
                let wait = wait(longest);
                Ok(Span { until: now + longest, horizon: now + wait, wait, longest })
            }
            #[cfg(feature = "calendar")]
            Kind::Calendar(days, ref zone) => {
                let until = calendar_end(now + SKEW, days, zone.as_deref()).map_err(|error| {
                    crate::Error::invalid(format!("{error}: give a zone like Europe/Madrid or UTC"))
                })?;
                let wait = wait(until.duration_since(now).unwrap_or_default());
                Ok(Span {
                    until,
                    horizon: now + SKEW,
                    wait,
                    longest: Duration::from_hours(24) * days,
                })
            }
        }
    }
}

#[cfg(feature = "calendar")]
fn calendar_end(
    time: SystemTime,
    days: u32,
    zone: Option<&str>,
) -> Result<SystemTime, jiff::Error> {
    use jiff::tz::TimeZone;
    let zone = zone.map_or_else(TimeZone::try_system, TimeZone::get)?;
    let date = zone.to_datetime(time.try_into()?).date();
    let next = match days {
        1 => date.tomorrow(),
        7 => date.nth_weekday(1, jiff::civil::Weekday::Monday),
        _ => date.last_of_month().tomorrow(),
    };
    Ok(next?.to_zoned(zone)?.timestamp().into())
}
