//! A queue for calls of foreign code, which may hang or panic (SPEC.md 13.34).

use std::any::Any;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::Instant;
use std::{io, process};

use tokio::runtime::Handle;

/// Starts the thread of a queue. Tests with a paused clock replace it.
pub(crate) type Spawn = fn(&str, Arc<Queue>) -> io::Result<()>;

pub(crate) fn spawn_thread(name: &str, queue: Arc<Queue>) -> io::Result<()> {
    thread::Builder::new().name(name.into()).spawn(move || queue.serve()).map(drop)
}

/// Runs foreign code, and returns whether it has ended without a panic.
pub(crate) fn run_foreign(code: impl FnOnce()) -> bool {
    catch_unwind(AssertUnwindSafe(code)).is_ok()
}

pub(crate) fn describe_panic(panic: &(dyn Any + Send)) -> String {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    let message = formatted.or_else(|| panic.downcast_ref::<&str>().copied());
    format!("panicked with message {:?}", message.unwrap_or_default())
}

pub(crate) struct Queue {
    pid: u32,
    /// The runtime on which the program has connected, because a hook may spawn tasks. The driver's
    /// own runtime would run them on the thread that renews, or on a blocking caller's (SPEC.md 13.6).
    runtime: Option<Handle>,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Box<dyn FnOnce() + Send>>,
    /// Counts the running job, too.
    pending: usize,
    thread: Option<ThreadId>,
    is_closed: bool,
    /// After one wait in vain, nobody waits until the queue has caught up or closes.
    has_timed_out: bool,
}

impl Queue {
    pub fn new() -> Arc<Self> {
        let runtime = Handle::try_current().ok();
        Arc::new(Self {
            pid: process::id(),
            runtime,
            state: Mutex::default(),
            changed: Condvar::new(),
        })
    }

    /// Returns `None` in the child of a `fork`, which lacks the threads that may hold the mutex.
    fn own_state(&self) -> Option<MutexGuard<'_, State>> {
        (self.pid == process::id()).then(|| self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn pending(&self) -> usize {
        self.own_state().map_or(0, |state| state.pending)
    }

    /// Queues a job. After the thread has ended, the client guards no lock, so the job runs here.
    pub fn push(&self, job: impl FnOnce() + Send + 'static) {
        let Some(mut state) = self.own_state() else { return };
        if state.is_closed && state.pending == 0 {
            drop(state);
            run_foreign(job);
            return;
        }
        state.jobs.push_back(Box::new(job));
        state.pending += 1;
        self.changed.notify_all();
    }

    /// Runs the jobs until the queue is closed and empty.
    pub fn serve(&self) {
        let _context = self.runtime.as_ref().map(Handle::enter);
        let mut state = self.lock();
        state.thread = Some(thread::current().id());
        loop {
            let is_idle = |state: &mut State| state.pending == 0 && !state.is_closed;
            state = self.changed.wait_while(state, is_idle).unwrap_or_else(PoisonError::into_inner);
            let Some(job) = state.jobs.pop_front() else { return };
            drop(state);
            run_foreign(job);
            state = self.lock();
            state.pending -= 1;
            state.has_timed_out &= state.pending > 0;
            self.changed.notify_all();
        }
    }

    pub fn close(&self) {
        let Some(mut state) = self.own_state() else { return };
        state.is_closed = true;
        state.has_timed_out = false;
        self.changed.notify_all();
    }

    /// Blocks until no job is pending. A job may close the client, and doesn't wait for itself then.
    pub fn drain(&self, caller: ThreadId, until: Instant) {
        let may_wait = |state: &State| !state.has_timed_out && state.thread != Some(caller);
        let Some(state) = self.own_state().filter(|state| may_wait(state)) else { return };
        let limit = until.saturating_duration_since(Instant::now());
        let waited = self.changed.wait_timeout_while(state, limit, |state| state.pending > 0);
        let (mut state, wait) = waited.unwrap_or_else(PoisonError::into_inner);
        state.has_timed_out |= wait.timed_out();
    }
}
