//! A job that runs on one machine per period (SPEC.md 13.23).

use std::time::{Duration, SystemTime};

use humantime::{format_rfc3339_millis, parse_rfc3339};

use crate::machine::{DELIVER_FOR, LEAST_MAX_LEASE};
use crate::period::Span;
use crate::scoped::{release_after, unless};
use crate::{Acquire, Client, Error, ErrorKind, Lock, Period, Result, wire};

/// The longest time in the queue before the next look at the holder, which may be a record by then.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// The pause when a key looked free, but was not granted.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// What became of the job of [`Acquire::once_per`].
#[derive(Debug)]
#[non_exhaustive]
pub enum Outcome<T> {
    /// The work has succeeded here, with this result.
    Ran(T),
    /// The work has succeeded here, but no server has confirmed that. Another machine may repeat it.
    Unrecorded(T, Error),
    /// The work of this period was done before.
    Skipped(Record),
    /// Somebody holds the key: a machine that runs the job now, or one that has run it with an older
    /// client or against older servers, which leave no record.
    Busy,
}

/// Who has done the work of a period, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Record {
    /// The [name](crate::Builder::name) of the client.
    pub by: String,
    /// When the work was done.
    pub at: SystemTime,
    /// The end of the period.
    pub until: SystemTime,
}

impl Record {
    pub(crate) fn parse(value: &[u8]) -> Option<Self> {
        let fields = String::from_utf8_lossy(value.strip_prefix(b"once ")?);
        let field = |name| fields.split(' ').find_map(|field| field.strip_prefix(name));
        let time = |name| parse_rfc3339(field(name)?).ok();
        Some(Self { by: field("by=")?.into(), at: time("at=")?, until: time("until=")? })
    }

    fn encode(&self) -> Vec<u8> {
        let [until, at] = [self.until, self.at].map(format_rfc3339_millis);
        format!("once until={until} at={at} by={}", self.by).into()
    }
}

enum Turn {
    Ours { lock: Lock, has_records: bool },
    Skipped(Record),
    Busy,
}

impl Acquire {
    /// Runs `work` on one machine per `period`, as [`once_per`](Self::once_per) does.
    ///
    /// Returns `None` if another machine has done the work in this period, or is doing it now. If no
    /// server confirms the period in time, the call logs a warning and returns the result.
    ///
    /// ```no_run
    /// # use std::{error::Error, time::Duration};
    /// # async fn send_report() -> Result<(), Box<dyn Error>> { Ok(()) }
    /// # async fn example(locks: stile_lock::Client) -> Result<(), Box<dyn Error>> {
    /// let day = Duration::from_hours(24);
    /// if locks.acquire("report").once(day, async |_| send_report().await).await?.is_none() {
    ///     println!("another machine sends today's report");
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn once<T, E: From<Error>>(
        self,
        period: Duration,
        work: impl AsyncFnOnce(&Lock) -> Result<T, E>,
    ) -> Result<Option<T>, E> {
        Ok(match self.once_per(period, work).await? {
            Outcome::Ran(output) => Some(output),
            Outcome::Unrecorded(output, error) => {
                log::warn!(target: "stile_lock", "the work may repeat: {error}");
                Some(output)
            }
            Outcome::Skipped(_) | Outcome::Busy => None,
        })
    }

    /// Runs `work` on one machine per `period`, however many call this with the same key.
    ///
    /// After `work` succeeds, a [`Record`] keeps the key locked until the period is over, even if
    /// this program ends. If `work` fails, the next caller tries. The machines' clocks must agree
    /// within 5 seconds. The [`wait`](Self::wait) for a machine that runs the job now is 5 seconds by
    /// default, and at most half of what is left of the period.
    ///
    /// The work repeats if its machine dies or loses the lock before the record is made. Servers
    /// without quorum mode may also forget the record, so work that must never repeat needs the
    /// token, too. Servers without values keep only a lease, which a failover may extend: give a
    /// daily job 23 hours there.
    ///
    /// # Errors
    ///
    /// Those of [`run`](Self::run). After an error, another machine may repeat the work.
    /// [`ErrorKind::InvalidInput`] if the period exceeds the servers' `--max-lease`, which is
    /// 24 hours by default, if its zone is unknown, or if the lock is shared; `work` has not run then.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future releases the lock, unless `work` has succeeded.
    pub async fn once_per<T, E: From<Error>>(
        mut self,
        period: impl Into<Period>,
        work: impl AsyncFnOnce(&Lock) -> Result<T, E>,
    ) -> Result<Outcome<T>, E> {
        self.options.scoped = true;
        let (period, client) = (period.into(), &self.client);
        let mut span = self.span(&period).map_err(|error| error.context("once", &self.key))?;
        let (lock, has_records) = match self.await_turn(&span).await? {
            Turn::Ours { lock, has_records } => (lock, has_records),
            Turn::Skipped(record) => return Ok(Outcome::Skipped(record)),
            Turn::Busy => return Ok(Outcome::Busy),
        };
        if client.time_until(span.until).is_zero() {
            span = self.span(&period)?;
        }
        let needed = client.time_until(span.until).min(span.longest);
        unless(lock.lost(), check_max_lease(&lock, needed)).await??;
        let result = unless(lock.lost(), async { work(&lock).await }).await?;
        let rest = client.time_until(span.until);
        let output = match result {
            Ok(output) if !rest.is_zero() => output,
            result => {
                return release_after(result, client, &self.key, lock.release())
                    .await
                    .map(Outcome::Ran);
            }
        };
        let confirmed = if has_records {
            let by = client.shared().lock().machine.name().into();
            let record = Record { by, at: client.wall_time(), until: span.until };
            lock.leave(rest, Some(record.encode())).await
        } else {
            // The keep goes on in the background.
            let late = Error::new(ErrorKind::Undelivered, "no server confirmed the period in time");
            let late = late.context("once", &self.key).uncertain_if(true);
            unless(lock.leave(rest, None), client.sleep(DELIVER_FOR))
                .await
                .err()
                .unwrap_or(Err(late))
        };
        match confirmed {
            Ok(()) => Ok(Outcome::Ran(output)),
            Err(error) if error.kind() == ErrorKind::Undelivered => {
                Ok(Outcome::Unrecorded(output, error))
            }
            Err(error) => Err(error.into()),
        }
    }

    fn span(&self, period: &Period) -> Result<Span> {
        if self.options.is_shared() {
            return Err(Error::invalid("the lock must not be shared"));
        }
        let span = period.span(self.client.wall_time(), self.options.wait)?;
        self.clone().wait(span.wait).validate().map(|()| span)
    }

    async fn await_turn(&self, span: &Span) -> Result<Turn> {
        let client = &self.client;
        let wait_ends = client.now() + span.wait;
        let retry_for = client.shared().lock().machine.retry_for();
        let mut is_first = true;
        loop {
            let is_over = client.now() >= wait_ends;
            let holder = match client.holder(&self.key).await {
                Err(error) if error.kind() == ErrorKind::Unsupported => {
                    return self.await_turn_without_records(span).await;
                }
                holder => holder?,
            };
            match holder.map(|holder| (holder.token, Record::parse(&holder.value))) {
                Some((_, Some(record))) if record.until > span.horizon => {
                    return Ok(Turn::Skipped(record));
                }
                Some((token, Some(record))) => {
                    // An outage may have extended its lease.
                    client.sleep(client.time_until(record.until)).await?;
                    match client
                        .shared()
                        .call(|m, call| m.release_token(call, &self.key, token))
                        .await
                    {
                        Err(error) if error.kind() != ErrorKind::LeaseLost => return Err(error),
                        _ => continue,
                    }
                }
                Some(_) if is_over => return Ok(Turn::Busy),
                None if is_over && !is_first => client.sleep(RETRY_PAUSE).await?,
                _ => {}
            }
            is_first = false;
            match self.clone().wait(wait_ends.saturating_sub(client.now()).min(LOOK_EVERY)).await {
                Ok(lock) => return Ok(Turn::Ours { lock, has_records: true }),
                Err(error) if is_over && client.now() - wait_ends > retry_for.max(LOOK_EVERY) => {
                    return Err(error);
                }
                Err(error)
                    if matches!(error.kind(), ErrorKind::NotGranted | ErrorKind::Unanswered) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// The wait of `once` is for other machines. It must not cut short the search for a server.
    async fn await_turn_without_records(&self, span: &Span) -> Result<Turn> {
        let retry_for = self.client.shared().lock().machine.retry_for();
        let spare = (self.client.time_until(span.until) / 2).saturating_sub(span.wait);
        let give_up = self.client.now() + retry_for.min(spare);
        loop {
            match self.clone().wait(span.wait).if_free().await {
                Ok(Some(lock)) => return Ok(Turn::Ours { lock, has_records: false }),
                Ok(None) => return Ok(Turn::Busy),
                Err(error)
                    if error.kind() == ErrorKind::Unanswered && self.client.now() < give_up => {}
                Err(error) => return Err(error),
            }
        }
    }
}

impl Client {
    fn wall_time(&self) -> SystemTime {
        (self.shared().wall_clock)()
    }

    fn time_until(&self, time: SystemTime) -> Duration {
        time.duration_since(self.wall_time()).unwrap_or_default()
    }
}

/// Refuses a period above the servers' longest lease, which only a grant reveals. The probe has a
/// key of its own and is a reader, so that a crash here blocks nobody for a whole period.
async fn check_max_lease(lock: &Lock, period: Duration) -> Result<()> {
    if period <= LEAST_MAX_LEASE {
        return Ok(());
    }
    let (client, key) = (&lock.client, lock.key());
    let prefix = &key[..key.floor_char_boundary(wire::MAX_KEY - "#max".len())];
    let asked = client.now();
    let request = |key: String| {
        let mut request = client.acquire(key).lease(period);
        request.options.observed = false;
        request
    };
    let probe = match request(format!("{prefix}#max")).shared().await {
        // Without shares, only a key that nobody uses again is safe.
        Err(error) if error.kind() == ErrorKind::Unsupported => {
            let key = format!("{}#{}", &key[..key.floor_char_boundary(234)], lock.token());
            request(key).await?
        }
        probe => probe?,
    };
    // A grant reports what is left of its lease, rounded down.
    let longest = probe.lease();
    if longest + (client.now() - asked) + Duration::from_millis(1) >= period {
        return Ok(());
    }
    let problem = format!(
        "the period is {period:.0?}, but the servers' --max-lease or the account's is {longest:?}"
    );
    Err(Error::invalid(problem).context("once", key))
}
