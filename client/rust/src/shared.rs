//! The machine behind a mutex, where callers and the driver meet.

use std::pin::Pin;
use std::process;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};
use std::time::{Instant, SystemTime};

use tokio::sync::{SetOnce, oneshot};

use crate::driver::Link;
use crate::error::Result;
use crate::lifelines::Lifelines;
use crate::machine::{Id, IdMap, Machine, Time};
use crate::reports::Reports;

pub(crate) struct Shared {
    /// The zero of the machine's time.
    pub epoch: Instant,
    /// Is set when `close` has nothing more to wait for.
    pub closed: SetOnce<()>,
    pub wall_clock: fn() -> SystemTime,
    pub fast_release: bool,
    pub reports: Reports,
    pub lifelines: Option<Arc<Lifelines>>,
    /// Is set for a blocking client.
    #[cfg(feature = "blocking")]
    pub turns: std::sync::OnceLock<Arc<crate::turns::Turns>>,
    /// The driver's clock. The caller's runtime may have another one, which a test has paused.
    clock: fn() -> Instant,
    /// Is locked before `state`.
    links: Mutex<Vec<Link>>,
    state: Mutex<State>,
}

/// Loggers, hooks and wakers are foreign code, so none is called while this is locked.
pub(crate) struct State {
    pub machine: Machine,
    pub callers: IdMap<Waker>,
    pub driver: Option<Waker>,
    /// The driver wakes up by itself at this time, or earlier.
    pub driver_due: Time,
    /// How many more requests their callers write. The driver writes the others, several at a time.
    pub own_writes: u8,
    /// The driver runs on the program's runtime, and not on a thread of its own.
    pub driver_is_task: bool,
    /// The fast releases whose callers wait for the driver's next write.
    pub unwritten: Vec<Unwritten>,
    /// The process in which the driver runs.
    pub pid: u32,
}

/// A fast release that is in the machine's output, or further on its way.
pub(crate) struct Unwritten {
    pub call: Id,
    /// [`Machine::troubles`] when the release began.
    pub troubles: u64,
}

/// When a caller writes its requests itself, instead of leaving them to the driver's next batch.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum OwnWrite {
    /// If one of [`State::own_writes`] is left, which the write uses up.
    Counted,
    /// Likewise, but none is used up, so that a lone caller ends nested blocks without the driver.
    /// It also writes if the driver is a task, because the program can stall or end that task.
    FastRelease,
    Always,
}

impl Shared {
    pub fn new(
        machine: Machine,
        clock: fn() -> Instant,
        wall_clock: fn() -> SystemTime,
        fast_release: bool,
        reports: Reports,
        lifelines: Option<Arc<Lifelines>>,
    ) -> Arc<Self> {
        let state = Mutex::new(State {
            machine,
            callers: IdMap::default(),
            driver: None,
            driver_due: Time::ZERO,
            own_writes: 0,
            driver_is_task: false,
            unwritten: Vec::new(),
            pid: process::id(),
        });
        Arc::new(Self {
            epoch: clock(),
            closed: SetOnce::new(),
            wall_clock,
            fast_release,
            reports,
            lifelines,
            #[cfg(feature = "blocking")]
            turns: Default::default(),
            clock,
            links: Mutex::default(),
            state,
        })
    }

    pub fn now(&self) -> Time {
        (self.clock)() - self.epoch
    }

    pub fn links(&self) -> MutexGuard<'_, Vec<Link>> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        // Destructors come here too, and they must not panic.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the state and tells the machine the time.
    pub fn lock_now(&self) -> MutexGuard<'_, State> {
        let mut state = self.lock();
        state.machine.set_time(self.now());
        state
    }

    /// Checks by the clock that all these locks are still held.
    pub fn check(&self, mut locks: impl Iterator<Item = Id>) -> Result<()> {
        let mut state = self.lock_now();
        locks.try_for_each(|id| state.machine.check(id))
    }

    /// Gives the machine an input, and wakes the driver if that gives it work.
    pub fn input<T>(&self, input: impl FnOnce(&mut Machine) -> T) -> T {
        self.apply(OwnWrite::Counted, input).0
    }

    /// Gives the machine an input, and writes the releases or cancels on this thread. The process
    /// may exit next, and the driver's runtime may be gone already.
    pub fn last_input<T>(&self, input: impl FnOnce(&mut Machine) -> T) -> T {
        self.apply(OwnWrite::Always, input).0
    }

    /// Writes the release of a lost lock. Its caller awaits no answer, and may exit next.
    pub fn flush(&self) {
        self.last_input(|_| ());
    }

    /// Gives the machine an input. Also returns whether the kernel has taken all output.
    pub fn apply<T>(
        &self,
        own_write: OwnWrite,
        input: impl FnOnce(&mut Machine) -> T,
    ) -> (T, bool) {
        let process = process::id();
        let mut state = self.lock_now();
        let may_write = match own_write {
            OwnWrite::Counted => state.own_writes > 0,
            OwnWrite::FastRelease => state.own_writes > 0 || state.driver_is_task,
            OwnWrite::Always => true,
        };
        let State { machine, callers, driver, driver_due, own_writes, pid, .. } = &mut *state;
        if *pid != process {
            // No driver would end a call here, and the connections are the parent's (SPEC.md 9.8).
            machine.forked();
            _ = self.closed.set(());
        }
        let (finished, events) = (machine.finished.len(), machine.events.len());
        let output = input(machine);
        // The hook gets the events of this input in the caller's context.
        let events = machine.events.split_off(events);
        // A caller that has not polled yet finds its result without the driver.
        machine.finished.extract_if(finished.., |call| !callers.contains_key(call)).for_each(drop);
        let has_output = machine.has_output();
        let writes = has_output && may_write;
        if writes && own_write != OwnWrite::FastRelease {
            *own_writes = own_writes.saturating_sub(1);
        }
        // Tokio queues a woken task on the current worker, where blocking work would hold it up.
        let driver = driver.take_if(|_| {
            (has_output && !writes) || machine.has_work() || machine.next_deadline() < *driver_due
        });
        drop(state);
        let is_written = if writes { self.write() } else { !has_output };
        if let Some(driver) = driver {
            driver.wake();
        }
        // The hook may hang, so it comes last (SPEC.md 13.34).
        self.reports.report(events);
        (output, is_written)
    }

    fn write(&self) -> bool {
        let mut links = self.links();
        Link::fill(&mut links, &mut self.lock().machine);
        links.iter_mut().fold(true, |all, link| link.write_now() & all)
    }

    pub fn call(self: &Arc<Self>, start: impl FnOnce(&mut Machine, Id)) -> Call {
        self.adopt(self.input(|machine| machine.call(start)))
    }

    /// Starts a call that a closed client still serves (SPEC.md 13.31).
    pub fn releasing_call(self: &Arc<Self>, start: impl FnOnce(&mut Machine, Id)) -> Call {
        self.adopt(self.input(|machine| machine.releasing_call(start)))
    }

    /// Returns the future of a call that the machine has registered.
    pub fn adopt(self: &Arc<Self>, id: Id) -> Call {
        Call { id, shared: Arc::clone(self), done: false, logged: None }
    }
}

/// Waits for the result of a call. Dropping it earlier abandons the call.
///
/// The result stays in the machine until `poll` returns it. So a grant always has an owner that
/// releases it: first this future, then the [`Lock`](crate::Lock).
pub(crate) struct Call {
    pub id: Id,
    shared: Arc<Shared>,
    done: bool,
    /// Completes when the call's warning is in the log.
    logged: Option<oneshot::Receiver<()>>,
}

impl Future for Call {
    type Output = Result<()>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let mut state = loop {
            if let Some(logged) = &mut this.logged {
                _ = ready!(Pin::new(logged).poll(cx));
                this.logged = None;
            }
            let mut state = this.shared.lock();
            let Some(warning) = state.machine.take_warning(this.id) else { break state };
            drop(state);
            this.logged = this.shared.queue_warning(warning);
        };
        let result = state.machine.take_result(this.id);
        this.done |= result.is_some();
        let _old_waker = if this.done {
            state.callers.remove(&this.id)
        } else {
            state.callers.insert(this.id, cx.waker().clone())
        };
        drop(state);
        result.map_or(Poll::Pending, Poll::Ready)
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        if !self.done {
            let mut state = self.shared.lock();
            let _waker = state.callers.remove(&self.id);
            let has_requests = state.machine.has_requests(self.id);
            if !has_requests {
                state.machine.forget(self.id);
            }
            drop(state);
            if has_requests {
                self.shared.last_input(|machine| machine.abandon(self.id));
            }
        }
    }
}
