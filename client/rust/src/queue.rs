//! A queue for calls of foreign code, which may hang or panic (SPEC.md 13.34).
//!
//! The queue has a thread only while it has items, and a second one only while a caller waits.

use std::cell::Cell;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{io, process, thread};

use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// How long a caller waits for a queue, and for how long one item may make callers wait.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(1);

/// Starts the thread of a queue. Tests with a paused clock replace it.
pub(crate) type Spawn = fn(&str, Box<dyn FnOnce() + Send>) -> io::Result<()>;

pub(crate) fn spawn_thread(name: &str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
    thread::Builder::new().name(name.into()).spawn(work).map(drop)
}

/// Runs foreign code, and returns whether it has ended without a panic.
pub(crate) fn run_foreign(code: impl FnOnce()) -> bool {
    catch_unwind(AssertUnwindSafe(code)).is_ok()
}

thread_local! {
    /// A handler may call the client, and must not wait for itself then.
    static IS_IN_HANDLER: Cell<bool> = const { Cell::new(false) };
}

pub(crate) struct Queue<T> {
    name: &'static str,
    handler: Box<dyn Fn(T) + Send + Sync>,
    spawn: Spawn,
    pid: u32,
    state: Mutex<State<T>>,
    progress: Condvar,
}

struct State<T> {
    items: VecDeque<T>,
    added: u64,
    handled: u64,
    /// When the current item began. While this is set, one thread works on the queue.
    busy_since: Option<Instant>,
    /// Dropping a sender wakes its caller.
    waiters: VecDeque<(Goal, oneshot::Sender<()>)>,
}

/// A caller waits until so many items are handled, or until this time.
#[derive(Clone, Copy)]
struct Goal {
    handled: u64,
    until: Instant,
}

impl<T> State<T> {
    /// Returns `None` if the wait is over.
    fn time_left(&self, goal: Goal) -> Option<Duration> {
        let until = goal.until.min(self.busy_since? + MAX_WAIT);
        until.checked_duration_since(Instant::now()).filter(|_| self.handled < goal.handled)
    }
}

impl<T: Send + 'static> Queue<T> {
    pub fn new(
        name: &'static str,
        spawn: Spawn,
        handler: impl Fn(T) + Send + Sync + 'static,
    ) -> Arc<Self> {
        let state = Mutex::new(State {
            items: VecDeque::new(),
            added: 0,
            handled: 0,
            busy_since: None,
            waiters: VecDeque::new(),
        });
        let (handler, pid, progress) = (Box::new(handler), process::id(), Condvar::new());
        Arc::new(Self { name, handler, spawn, pid, state, progress })
    }

    /// Returns `None` in the child of a `fork`, which lacks the threads that may hold the mutex.
    fn own_state(&self) -> Option<MutexGuard<'_, State<T>>> {
        (self.pid == process::id()).then(|| self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets `add` append items. Never waits.
    pub fn push(self: &Arc<Self>, add: impl FnOnce(&mut VecDeque<T>)) {
        let Some(mut state) = self.own_state() else { return };
        let before = state.items.len();
        add(&mut state.items);
        state.added += (state.items.len() - before) as u64;
        if state.busy_since.is_none() {
            self.start_thread(state);
        }
    }

    /// Starts the thread if there are items. No other thread may work on the queue.
    fn start_thread(self: &Arc<Self>, mut state: MutexGuard<'_, State<T>>) {
        state.busy_since = state.items.front().map(|_| Instant::now());
        if state.items.is_empty() {
            return;
        }
        drop(state);
        // A hook may spawn tasks.
        let (queue, runtime) = (Arc::clone(self), Handle::try_current().ok());
        let work = move || {
            let _context = runtime.as_ref().map(Handle::enter);
            while let Some(item) = queue.next_item() {
                queue.handle(item);
            }
        };
        if (self.spawn)(self.name, Box::new(work)).is_err() {
            self.lock().busy_since = None; // The next push tries again.
        }
    }

    /// Handles an item on this thread. Returns the item instead if it would overtake another.
    pub fn handle_here(self: &Arc<Self>, item: T) -> Option<T> {
        let Some(mut state) = self.own_state() else { return Some(item) };
        if state.busy_since.is_some() || !state.items.is_empty() {
            return Some(item);
        }
        state.added += 1;
        state.busy_since = Some(Instant::now());
        drop(state);
        self.handle(item);
        self.start_thread(self.lock());
        None
    }

    fn next_item(&self) -> Option<T> {
        let mut state = self.lock();
        let item = state.items.pop_front();
        state.busy_since = item.is_some().then(Instant::now);
        item
    }

    fn handle(&self, item: T) {
        let was_in_handler = IS_IN_HANDLER.replace(true);
        run_foreign(|| (self.handler)(item));
        IS_IN_HANDLER.set(was_in_handler);
        self.lock().handled += 1;
        self.progress.notify_all();
    }

    /// Blocks until the present items are handled, or the wait is over.
    pub fn block_until_handled(&self, until: Instant) {
        let Some(mut state) = self.own_state().filter(|_| !IS_IN_HANDLER.get()) else { return };
        let goal = Goal { handled: state.added, until };
        while let Some(left) = state.time_left(goal) {
            state = self.await_progress(state, left);
        }
    }

    /// The async form of `block_until_handled`. Returns `None` if there is nothing to wait for.
    pub fn when_handled(self: &Arc<Self>, until: Instant) -> Option<oneshot::Receiver<()>> {
        let mut state = self.own_state().filter(|_| !IS_IN_HANDLER.get())?;
        let goal = Goal { handled: state.added, until };
        state.time_left(goal)?;
        if state.waiters.is_empty() {
            // The caller may have no runtime with a timer, and the driver may be gone.
            let queue = Arc::clone(self);
            spawn_thread(self.name, Box::new(move || queue.wake_waiters())).ok()?;
        }
        let (sender, receiver) = oneshot::channel();
        state.waiters.push_back((goal, sender));
        Some(receiver)
    }

    fn wake_waiters(&self) {
        let mut state = self.lock();
        while let Some(&(goal, _)) = state.waiters.front() {
            if let Some(left) = state.time_left(goal) {
                state = self.await_progress(state, left);
            } else {
                let waiter = state.waiters.pop_front();
                drop(state);
                run_foreign(|| drop(waiter));
                state = self.lock();
            }
        }
    }

    fn await_progress<'a>(
        &self,
        state: MutexGuard<'a, State<T>>,
        limit: Duration,
    ) -> MutexGuard<'a, State<T>> {
        self.progress.wait_timeout(state, limit).unwrap_or_else(PoisonError::into_inner).0
    }
}
