//! The forms that run a closure under a lock.

use std::fmt::Display;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use crate::acquire::validate_duration;
use crate::machine::{DELIVER_FOR, LEAST_MAX_LEASE, Options};
use crate::{Acquire, Error, ErrorKind, Lock, Result};

/// How long finished work waits for the confirmation of its release.
const RELEASE_WAIT: Duration = Duration::from_secs(1);
const MIN_LEAD_PAUSE: Duration = Duration::from_millis(100);
const MAX_LEAD_PAUSE: Duration = Duration::from_secs(30);
/// A candidate that reaches no server retries as often as the client reconnects.
const MAX_LEAD_RETRY: Duration = Duration::from_secs(3);
/// Covers the differences between the clocks and the start times of machines.
const ONCE_WAIT: Duration = Duration::from_secs(5);

impl Acquire {
    /// Acquires the lock, runs `work`, and releases the lock.
    ///
    /// If the lock is lost, `work` is dropped at its current `.await`. Tasks that it has spawned
    /// go on. After `work` the call waits at most a second for a server to confirm the release.
    ///
    /// ```no_run
    /// # async fn ship(token: u64) -> std::io::Result<()> { Ok(()) }
    /// async fn handle(locks: &stile_lock::Client) -> Result<(), Box<dyn std::error::Error>> {
    ///     locks.acquire("orders/42").run(async |lock| Ok(ship(lock.token()).await?)).await
    /// }
    /// ```
    ///
    /// # Errors
    ///
    /// Those of [`Acquire`], in which case `work` has not run. Otherwise the error of `work`, or
    /// [`ErrorKind::LeaseLost`] if the lock was lost before the release.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops `work` first, and then releases the lock.
    #[doc(alias = "with_lock")]
    pub async fn run<T, E: From<Error>>(
        mut self,
        work: impl AsyncFnOnce(&Lock) -> Result<T, E>,
    ) -> Result<T, E> {
        self.options.scoped = true;
        let lock = self.await?;
        let result = unless(lock.lost(), async { work(&lock).await }).await?;
        release_after(result, lock).await
    }

    /// Runs `work` whenever this client is the leader, until the client is closed.
    ///
    /// All candidates use the same key. The holder leads, and its token is the number of its term.
    /// Each term runs a clone of `work`, so let it borrow what is not `Clone`.
    ///
    /// If renewals fail, the lock counts as lost when a third of the lease is left (10 seconds at
    /// most). `work` is dropped then, before another leader can begin.
    ///
    /// When `work` ends, the next candidate leads, and this one joins the queue again after a
    /// pause. The pause grows from 0.1 to 30 seconds while terms are shorter than 30 seconds.
    /// Errors of `work` and of the servers go to the log. `wait` and `auto_renew` have no effect.
    ///
    /// ```no_run
    /// # async fn schedule_jobs(term: u64) -> std::io::Result<()> { Ok(()) }
    /// # async fn example(locks: stile_lock::Client) -> stile_lock::Result<()> {
    /// locks.acquire("scheduler").lead(async |term| schedule_jobs(term.token()).await).await
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Only those that no retry can fix: [`ErrorKind::InvalidInput`] and [`ErrorKind::Unsupported`].
    ///
    /// # Cancel safety
    ///
    /// Drop the future to resign. That drops `work` first, and then releases the lock.
    #[doc(alias("campaign", "election"))]
    pub async fn lead<E: Display>(
        mut self,
        // With `AsyncFnMut`, the compiler can't prove `Send` for a closure that borrows.
        work: impl AsyncFnOnce(&Lock) -> Result<(), E> + Clone,
    ) -> Result<()> {
        self.options =
            Options { wait: None, renew: true, leader: true, scoped: true, ..self.options };
        let mut pause = MIN_LEAD_PAUSE;
        loop {
            match self.clone().await {
                Ok(term) => {
                    let (began, work) = (self.client.now(), work.clone());
                    if let Ok(Err(error)) = unless(term.lost(), async { work(&term).await }).await {
                        log::warn!(target: "stile_lock", "leader of {:?} failed: {error}", self.key);
                    }
                    if self.client.now() - began > MAX_LEAD_PAUSE {
                        pause = MIN_LEAD_PAUSE;
                    }
                }
                Err(error) => match error.kind() {
                    ErrorKind::Closed => return Ok(()),
                    ErrorKind::InvalidInput | ErrorKind::Unsupported => return Err(error),
                    _ => {
                        log::warn!(target: "stile_lock", "cannot lead: {error}");
                        pause = pause.min(MAX_LEAD_RETRY);
                    }
                },
            }
            // If the client closes meanwhile, the next acquire reports that.
            _ = self.client.sleep(pause).await;
            pause = MAX_LEAD_PAUSE.min(pause * 2);
        }
    }

    /// Runs `work` on one machine per `period`, however many call this with the same key.
    ///
    /// Returns `None` if another machine has done the work in this period, or is doing it now.
    /// After `work` succeeds, the key stays locked until the period is over, even if this program
    /// ends. The period counts from the call. If `work` fails, the next caller tries. Leases may
    /// end late after a failover, so give a daily job 23 hours. If no server confirms the period
    /// within 5 seconds, the call logs a warning and returns the result; the work may repeat then.
    ///
    /// The [`wait`](Self::wait) is 5 seconds by default, and at most half the period. Servers that
    /// all restart at once forget the lock, so work that must never repeat needs the token, too.
    ///
    /// ```no_run
    /// # use std::{error::Error, time::Duration};
    /// # async fn send_report() -> Result<(), Box<dyn Error>> { Ok(()) }
    /// # async fn example(locks: stile_lock::Client) -> Result<(), Box<dyn Error>> {
    /// let day = Duration::from_hours(23);
    /// if locks.acquire("report").once(day, async |_| send_report().await).await?.is_none() {
    ///     println!("another machine sends today's report");
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// Those of [`run`](Self::run). After an error, another machine may repeat the work.
    /// [`ErrorKind::InvalidInput`] if the period exceeds the servers' `--max-lease`, which is
    /// 24 hours by default, or if the lock is shared; `work` has not run then.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future releases the lock, unless `work` has succeeded.
    pub async fn once<T, E: From<Error>>(
        mut self,
        period: Duration,
        work: impl AsyncFnOnce(&Lock) -> Result<T, E>,
    ) -> Result<Option<T>, E> {
        validate_duration("period", period)?;
        if self.options.is_shared() {
            return Err(Error::invalid("the lock must not be shared")
                .context("once", &self.key)
                .into());
        }
        self.options.scoped = true;
        let called = self.client.now();
        let Some(lock) = self.if_free_within(period / 2).await? else { return Ok(None) };
        unless(lock.lost(), check_max_lease(&lock, period)).await??;
        let result = unless(lock.lost(), async { work(&lock).await }).await?;
        let rest = period.saturating_sub(lock.client.now() - called);
        if result.is_err() || rest.is_zero() {
            return release_after(result, lock).await.map(Some);
        }
        let (timeout, key) = (lock.client.sleep(DELIVER_FOR), lock.key().to_owned());
        match unless(lock.detach(rest), timeout).await {
            Err(confirmed) => confirmed?,
            Ok(_) => log::warn!(target: "stile_lock", "once {key:?}: period not confirmed in time"),
        }
        result.map(Some)
    }

    /// The wait of `once` is for other machines. It must not cut short the search for a server.
    async fn if_free_within(self, limit: Duration) -> Result<Option<Lock>> {
        let wait = self.options.wait.unwrap_or(ONCE_WAIT).min(limit);
        let retry_for = self.client.shared().lock().machine.retry_for();
        let give_up = self.client.now() + retry_for.min(limit - wait);
        loop {
            match self.clone().wait(wait).if_free().await {
                Err(error)
                    if error.kind() == ErrorKind::Unanswered && self.client.now() < give_up => {}
                result => return result,
            }
        }
    }
}

/// Runs `work` unless `stop` completes first. `stop` wins if both are ready.
pub(crate) async fn unless<T, S>(
    stop: impl Future<Output = S>,
    work: impl Future<Output = T>,
) -> Result<T, S> {
    let (mut stop, mut work) = (pin!(stop), pin!(work));
    poll_fn(|cx| match stop.as_mut().poll(cx) {
        Poll::Ready(reason) => Poll::Ready(Err(reason)),
        Poll::Pending => work.as_mut().poll(cx).map(Ok),
    })
    .await
}

/// Waits briefly for the release, as the program may exit next. An error of the work wins.
async fn release_after<T, E: From<Error>>(result: Result<T, E>, lock: Lock) -> Result<T, E> {
    let timeout = lock.client.sleep(RELEASE_WAIT);
    let released = unless(lock.release(), timeout).await.err().unwrap_or(Ok(()));
    let output = result?;
    released?;
    Ok(output)
}

/// Refuses a period above the servers' longest lease, which only a grant reveals. The probe has a
/// key of its own, so that a crash here can't block the real key for a whole period.
async fn check_max_lease(lock: &Lock, period: Duration) -> Result<()> {
    if period <= LEAST_MAX_LEASE {
        return Ok(());
    }
    let asked = lock.client.now();
    let longest =
        lock.client.acquire(format!("once/{}", lock.token())).lease(period).await?.lease();
    // A grant reports what is left of its lease, rounded down.
    if longest + (lock.client.now() - asked) + Duration::from_millis(1) >= period {
        return Ok(());
    }
    let problem = format!("the period is {period:?}, but the servers' --max-lease is {longest:?}");
    Err(Error::invalid(problem).context("once", lock.key()))
}
