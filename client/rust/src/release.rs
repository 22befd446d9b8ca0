//! The ways in which locks end: by a call, with a block, or with their guard (SPEC.md 13.12, 13.21
//! and 13.24). The releases of several locks share one write.

use std::sync::Arc;
use std::time::Duration;

use crate::machine::{Id, Machine};
use crate::shared::{Call, OwnWrite, Unwritten};
use crate::{Error, ErrorKind, Lock, Result};

/// How long finished work waits for the confirmation of its release.
const RELEASE_WAIT: Duration = Duration::from_secs(1);

fn register(locks: &mut [Lock], wait: Duration, machine: &mut Machine) -> Vec<Id> {
    locks
        .iter_mut()
        .map(|lock| machine.releasing_call(|machine, call| lock.release_as(call, wait, machine)))
        .collect()
}

/// Starts the releases of at least one lock.
pub(crate) fn start(locks: &mut [Lock], wait: Duration) -> Vec<Call> {
    let shared = Arc::clone(locks[0].client.shared());
    let calls = shared.input(|machine| register(locks, wait, machine));
    calls.into_iter().map(|call| shared.adopt(call)).collect()
}

/// Starts the releases. If `may_go` holds for all locks, the calls end when the kernel has the
/// releases. If it has them already, there are no calls.
fn start_fast(
    locks: &mut [Lock],
    own_write: OwnWrite,
    may_go: fn(&mut Machine, Id) -> bool,
) -> Vec<Call> {
    let shared = Arc::clone(locks[0].client.shared());
    let ((calls, is_sent, troubles), is_written) = shared.apply(own_write, |machine| {
        let may_go = locks.iter().all(|lock| may_go(machine, lock.id));
        let calls = register(locks, RELEASE_WAIT, machine);
        // This is settled before an answer can come, so that a quick `not-held` is logged, too.
        let is_sent = may_go && calls.iter().fold(true, |all, &call| machine.let_go(call) & all);
        (calls, is_sent, machine.troubles)
    });
    let mut state = shared.lock();
    if is_sent && is_written && state.machine.troubles == troubles {
        calls.into_iter().for_each(|call| state.machine.forget(call));
        return Vec::new();
    }
    if is_sent {
        state.unwritten.extend(calls.iter().map(|&call| Unwritten { call, troubles }));
    }
    // The driver may have written the releases since the input, and gone to sleep.
    let driver = state.driver.take_if(|_| is_sent);
    drop(state);
    if let Some(driver) = driver {
        driver.wake();
    }
    calls.into_iter().map(|call| shared.adopt(call)).collect()
}

/// Waits for all releases. The error has the kind of the first failure, and the messages of all.
pub(crate) async fn confirmed(calls: Vec<Call>) -> Result<()> {
    let mut errors = Vec::new();
    for call in calls {
        match call.await {
            Err(error) if error.is_overdue => return Err(error),
            released => errors.extend(released.err()),
        }
    }
    errors.into_iter().reduce(Error::and).map_or(Ok(()), Err)
}

/// Releases the locks after the work of `run`. An error of the work wins.
pub(crate) async fn end_block<T, E: From<Error>>(
    result: Result<T, E>,
    locks: &mut [Lock],
) -> Result<T, E> {
    if !locks[0].client.shared().fast_release {
        return release_after(result, locks).await;
    }
    let calls = start_fast(locks, OwnWrite::FastRelease, Machine::may_skip_answer);
    wait_briefly(result, &locks[0], calls).await
}

/// Releases the locks and waits briefly, as the program may exit next. An error of the work wins.
pub(crate) async fn release_after<T, E: From<Error>>(
    result: Result<T, E>,
    locks: &mut [Lock],
) -> Result<T, E> {
    let calls = start(locks, RELEASE_WAIT);
    wait_briefly(result, &locks[0], calls).await
}

/// Waits for the releases of finished work, until they are overdue.
async fn wait_briefly<T, E: From<Error>>(
    result: Result<T, E>,
    lock: &Lock,
    releases: Vec<Call>,
) -> Result<T, E> {
    let released = match confirmed(releases).await {
        Err(error) if error.is_overdue && error.kind() == ErrorKind::Undelivered => {
            lock.client.shared().warn(error.to_string()).await;
            Ok(())
        }
        released => released.inspect_err(|_| lock.client.shared().flush()),
    };
    // An error of the work may be the first report of a loss, which never waits for the log.
    if released.is_err() && result.is_ok() {
        lock.client.shared().reported().await;
    }
    let output = result?;
    released?;
    Ok(output)
}

/// Releases the locks of a guard that is dropped, unless that has happened.
pub(crate) fn dropped(locks: &mut [Lock]) {
    let Some(lock) = locks.iter().find(|lock| !lock.released) else { return };
    let shared = Arc::clone(lock.client.shared());
    // Inside a runtime, this thread may be the one that has to write.
    #[cfg(feature = "blocking")]
    if shared.fast_release
        && let Some(turns) = lock.client.turns()
        && crate::turns::may_run_driver()
    {
        let calls = start_fast(locks, OwnWrite::Always, |_, _| true);
        if !calls.is_empty() {
            // The machine logs failures.
            let wait = wait_briefly(Result::<()>::Ok(()), &locks[0], calls);
            _ = crate::blocking::block_on(Some(turns), wait);
        }
        if locks.iter().all(|lock| lock.released) {
            return;
        }
    }
    shared.last_input(|machine| {
        for lock in locks.iter_mut().filter(|lock| !lock.released) {
            lock.released = true;
            machine.release(lock.id);
        }
    });
}
