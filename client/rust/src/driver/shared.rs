//! The machine behind a mutex, where callers and the driver meet.

use std::any::Any;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Instant, SystemTime};

use log::Level;
use tokio::sync::SetOnce;

use super::inbox::{Inbox, Input, OwnWrite};
use super::lifeline::Lifelines;
use super::log::Reports;
use super::queue::describe_panic;
use super::socket::Link;
use crate::error::Result;
use crate::machine::{Machine, Ticket, Time};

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
    pub turns: std::sync::OnceLock<Arc<super::loan::Turns>>,
    /// The driver's clock. The caller's runtime may have another one, which a test has paused.
    clock: fn() -> Instant,
    /// Is locked before `state`.
    links: Mutex<Vec<Link>>,
    state: Mutex<State>,
    /// Is locked after `state`.
    inbox: Mutex<Inbox>,
}

/// Loggers, hooks and wakers are foreign code, so none is called while this is locked.
pub(crate) struct State {
    pub machine: Machine,
    /// The driver wakes up by itself at this time, or earlier.
    pub driver_due: Time,
    /// The inputs that have left the inbox, so that callers can fill it while these run.
    inputs: VecDeque<(Time, Input)>,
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
        let state = Mutex::new(State { machine, driver_due: Time::ZERO, inputs: VecDeque::new() });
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
            inbox: Mutex::new(Inbox::new()),
        })
    }

    pub fn now(&self) -> Time {
        (self.clock)() - self.epoch
    }

    pub fn links(&self) -> MutexGuard<'_, Vec<Link>> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn inbox(&self) -> MutexGuard<'_, Inbox> {
        self.inbox.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the state, and gives the machine the inputs that wait in the inbox.
    pub fn lock(&self) -> MutexGuard<'_, State> {
        // Destructors come here too, and they must not panic.
        let mut state = self.state.lock().unwrap_or_else(|poisoned| {
            let mut state = poisoned.into_inner();
            // The thread that has panicked may not have named the cause yet.
            self.fail(&mut state.machine, "one of its threads panicked");
            state
        });
        state.inputs.append(&mut self.inbox().inputs);
        while let Some((time, input)) = state.inputs.pop_front() {
            state.machine.set_time(time);
            _ = self.step(&mut state.machine, |machine| input.run(machine));
        }
        state
    }

    /// Runs a step of the machine. A panic ends the client instead of the caller (SPEC.md 13.34).
    pub fn step<T>(
        &self,
        machine: &mut Machine,
        step: impl FnOnce(&mut Machine) -> T,
    ) -> Result<T> {
        catch_unwind(AssertUnwindSafe(|| step(machine))).map_err(|panic| {
            self.fail(machine, &cause_of(&*panic));
            machine.closed_error()
        })
    }

    /// Does the same for code that locks the state itself. Returns `None` after a panic.
    pub fn guard<T>(&self, code: impl FnOnce() -> T) -> Option<T> {
        let fail = |panic: Box<dyn Any + Send>| {
            let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
            self.fail(&mut state.machine, &cause_of(&*panic));
        };
        catch_unwind(AssertUnwindSafe(code)).map_err(fail).ok()
    }

    /// The driver wakes the callers, and ends.
    fn fail(&self, machine: &mut Machine, cause: &str) {
        machine.fail(cause);
        let driver = self.inbox().driver.take();
        if let Some(driver) = driver {
            driver.wake();
        }
    }

    /// Asks the machine about a lock, which may turn out to be lost by the clock.
    pub fn ask<T>(&self, question: impl FnOnce(&mut Machine) -> Result<T>) -> Result<T> {
        self.step(&mut self.lock_now().machine, question)?
    }

    /// Locks the state and tells the machine the time.
    pub fn lock_now(&self) -> MutexGuard<'_, State> {
        let mut state = self.lock();
        state.machine.set_time(self.now());
        state
    }

    /// Checks by the clock that all these locks are still held.
    pub fn check<'a>(&self, locks: impl IntoIterator<Item = &'a Ticket>) -> Result<()> {
        let now = self.now();
        let mut doubtful = locks.into_iter().filter(|lock| !lock.is_held_at(now));
        doubtful.try_for_each(|lock| self.ask(|machine| machine.check(lock.id())))
    }

    /// Counts and logs a warning that the caller's own call has caused.
    pub fn warn(&self, text: String) {
        let is_admitted = self.try_input(|machine| machine.admits_warning(&text));
        if is_admitted.unwrap_or(true) {
            self.write_warning(text);
        }
    }

    /// Logs in the caller's span, unless the driver may need the caller's thread (SPEC.md 13.34).
    pub fn write_warning(&self, text: String) {
        if self.inbox().driver_is_task {
            return self.reports.queue_line(Level::Warn, text);
        }
        super::log::write(Level::Warn, &text);
    }

    /// Gives the machine an input, and wakes the driver if that gives it work.
    pub fn input(&self, input: impl FnOnce(&mut Machine)) {
        _ = self.try_input(input);
    }

    /// Does the same for an input with a result. Fails if the input has ended the client.
    pub fn try_input<T>(&self, input: impl FnOnce(&mut Machine) -> T) -> Result<T> {
        self.apply(OwnWrite::Counted, input)
    }

    /// Gives the machine an input, and writes the releases or cancels on this thread. The process
    /// may exit next, and the driver's runtime may be gone already.
    pub fn last_input(&self, input: impl FnOnce(&mut Machine)) {
        _ = self.apply(OwnWrite::Always, input);
    }

    /// Writes the release of a lost lock. Its caller awaits no answer, and may exit next.
    pub fn flush(&self) {
        self.last_input(|_| ());
    }

    /// Leaves an input to the driver, unless this caller would write its request itself.
    pub fn post(&self, time: Time, own_write: OwnWrite, input: Input) {
        let mut inbox = self.inbox();
        if inbox.may_write(own_write) || !inbox.is_open() {
            drop(inbox);
            _ = self.apply(own_write, |machine| input.run(machine));
            return;
        }
        inbox.inputs.push_back((time, input));
        let driver = inbox.driver.take();
        drop(inbox);
        if let Some(driver) = driver {
            driver.wake();
        }
    }

    /// Gives the machine an input on this thread.
    pub fn apply<T>(
        &self,
        own_write: OwnWrite,
        input: impl FnOnce(&mut Machine) -> T,
    ) -> Result<T> {
        let mut state = self.lock_now();
        let State { machine, driver_due, .. } = &mut *state;
        if self.inbox().is_in_child() {
            // No driver would end a call here, and the connections are the parent's (SPEC.md 9.8).
            machine.forked();
            _ = self.closed.set(());
        }
        let events = machine.events.len();
        let output = self.step(machine, input);
        // The hook gets the events of this input in the caller's context.
        let events = machine.events.split_off(events);
        let has_output = machine.has_output();
        let mut inbox = self.inbox();
        inbox.is_closed |= machine.is_closed();
        let writes = has_output && inbox.may_write(own_write);
        if writes && own_write != OwnWrite::FastRelease {
            inbox.own_writes = inbox.own_writes.saturating_sub(1);
        }
        // Tokio queues a woken task on the current worker, where blocking work would hold it up.
        let driver = inbox.driver.take_if(|_| {
            (has_output && !writes) || machine.has_work() || machine.next_deadline() < *driver_due
        });
        drop((inbox, state));
        if writes {
            self.guard(|| self.write());
        }
        if let Some(driver) = driver {
            driver.wake();
        }
        // The hook may hang, so it comes last (SPEC.md 13.34).
        self.reports.report(events);
        output
    }

    /// Writes the machine's output, and ends the fast releases in it.
    fn write(&self) {
        let mut links = self.links();
        let mut unwritten = Vec::new();
        Link::fill(&mut links, &mut unwritten, &mut self.lock().machine);
        let is_written = links.iter_mut().fold(true, |all, link| link.write_now() & all);
        drop(links);
        if !is_written || unwritten.is_empty() {
            return;
        }
        let mut state = self.lock();
        state.machine.written(&mut unwritten);
        // The write may have carried the fast releases of other callers, too.
        let driver = self.inbox().driver.take_if(|_| state.machine.has_work());
        drop(state);
        if let Some(driver) = driver {
            driver.wake();
        }
    }
}

fn cause_of(panic: &(dyn Any + Send)) -> String {
    format!("it {}", describe_panic(panic))
}
