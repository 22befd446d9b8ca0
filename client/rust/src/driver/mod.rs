//! Runs the machine with sockets, threads and a clock. Of the API it knows only errors and events.
//!
//! - `mod.rs`: the one task that gives the machine its sockets and its timer
//! - `shared.rs`: the machine behind a mutex, where callers and that task meet
//! - `inbox.rs`: where several callers leave their acquires and releases
//! - `call.rs`: the future of a call
//! - `loan.rs`: the only caller of a blocking client runs the driver itself
//! - `socket.rs`: one open connection
//! - `transport.rs`: the lookup, TCP and TLS (SPEC.md 13.2)
//! - `secret.rs`: the sources of the secret
//! - `reloaded.rs`: a URL or a TLS configuration that is read again for each connection
//! - `plaintext.rs`: no secret in clear text beyond loopback (13.35)
//! - `log.rs`: the log and the hook (13.34)
//! - `queue.rs`: the queue that each of these two has (13.34)
//! - `overrun.rs`: the warning of work that outlives its lock and this task too (13.32)
//! - `lifeline.rs`: the connections whose close proves that the process has ended (13.29)
//! - `lifeline/connection.rs`: the lifeline to one address (4.10, 4.11)
//! - `unless.rs`: a race of two futures

pub mod call;
pub mod inbox;
pub mod lifeline;
#[cfg(feature = "blocking")]
pub mod loan;
pub mod log;
mod overrun;
pub mod plaintext;
pub mod queue;
pub mod reloaded;
pub mod secret;
pub mod shared;
mod socket;
#[cfg(feature = "tls")]
pub mod tls;
pub mod transport;
mod unless;

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::io::AsyncWrite;
use tokio::time::{Instant, Sleep};

use self::queue::run_foreign;
use self::shared::{Shared, State};
use self::socket::Link;
use self::transport::{Dial, Dialling, Preparing};
pub(crate) use self::unless::unless;
use crate::Event;
use crate::machine::{ConnId, Effect, Machine, Stage, Unwritten};

const READ_BUFFER: usize = 16 * 1024;
/// The machine may have no deadline at all, which no `Instant` can express.
const MAX_SLEEP: Duration = Duration::from_secs(60);
/// A caller that is alone writes a release and its next acquire without waking the driver.
const OWN_WRITES: u8 = 2;

/// A waker is foreign code. Its panic must not keep the other callers from hearing of a loss.
pub(crate) fn wake(caller: Waker) {
    run_foreign(|| caller.wake());
}

fn are_several(callers: &[Waker]) -> bool {
    callers.iter().any(|caller| !caller.will_wake(&callers[0]))
}

pub(crate) struct Driver {
    shared: Arc<Shared>,
    dialer: Box<dyn Dial>,
    preparations: Vec<(ConnId, Preparing)>,
    dials: Vec<(ConnId, Dialling)>,
    buffer: Vec<u8>,
    effects: Vec<Effect>,
    events: Vec<Event>,
    /// The fast releases whose bytes the links have got.
    unwritten: Vec<Unwritten>,
    /// The callers whose calls have ended. Whoever polls the driver wakes them.
    pub to_wake: Vec<Waker>,
}

impl Driver {
    pub fn new(shared: Arc<Shared>, dialer: impl Dial) -> Self {
        Self {
            shared,
            dialer: Box::new(dialer),
            preparations: Vec::new(),
            dials: Vec::new(),
            buffer: vec![0; READ_BUFFER],
            effects: Vec::new(),
            events: Vec::new(),
            unwritten: Vec::new(),
            to_wake: Vec::new(),
        }
    }

    pub fn spawn_thread(self) -> io::Result<JoinHandle<()>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        thread::Builder::new().name("stile-lock".into()).spawn(move || {
            runtime.block_on(self.run());
            runtime.shutdown_background(); // A name lookup may hang.
        })
    }

    pub async fn run(mut self) {
        // This panics on a runtime without timers.
        let Some(timer) = self.shared.guard(|| tokio::time::sleep(Duration::ZERO)) else { return };
        let mut timer = pin!(timer);
        poll_fn(|cx| {
            let poll = self.poll(cx, timer.as_mut());
            self.wake_callers();
            poll
        })
        .await;
    }

    pub fn wake_callers(&mut self) {
        self.to_wake.drain(..).for_each(wake);
    }

    /// Is ready when the client has finished, or when a panic has ended it.
    pub fn poll(&mut self, cx: &mut Context<'_>, timer: Pin<&mut Sleep>) -> Poll<()> {
        let shared = Arc::clone(&self.shared);
        shared.guard(|| self.turn(&shared, cx, timer)).unwrap_or(Poll::Ready(()))
    }

    fn turn(
        &mut self,
        shared: &Shared,
        cx: &mut Context<'_>,
        mut timer: Pin<&mut Sleep>,
    ) -> Poll<()> {
        // Input comes before timers, so that after a stall a server that has answered does not
        // look silent.
        let timer_fired = timer.is_elapsed();
        self.poll_dials(cx);
        let has_follow_up = self.poll_reads(cx);
        // The process may exit when its callers wake up, so the release of a claim is written first.
        let has_woken_several = if has_follow_up { false } else { self.wake_several() };

        // From here on, a new input wakes the driver again.
        shared.inbox().driver.get_or_insert_with(|| cx.waker().clone());
        let mut links = shared.links();
        let mut state = shared.lock_now();
        if timer_fired {
            state.machine.tick();
        }
        let lifelines = shared.lifelines.as_ref().filter(|_| state.machine.is_closed());
        let is_untying = lifelines.is_some_and(|lifelines| lifelines.poll_untied(cx).is_pending());
        let stage = state.machine.advance_stage(is_untying);
        if matches!(stage, Stage::Finished | Stage::Broken) {
            return Poll::Ready(());
        }
        self.take_outputs(&mut links, &mut state);
        let due = state.machine.next_deadline().min(state.machine.finishes_at());
        let due = due.min(shared.now() + MAX_SLEEP);
        // A timer that fires too early costs less than moving it, or waking up, with every call.
        let moves_timer = timer_fired || Instant::from_std(shared.epoch + due) < timer.deadline();
        if moves_timer {
            state.driver_due = due;
        }
        // Yielding behind several callers lets their next requests share one write.
        let yields = has_woken_several || are_several(&self.to_wake);
        if !self.to_wake.is_empty() {
            shared.inbox().own_writes = if yields { 0 } else { OWN_WRITES };
        }
        drop((state, links));

        if moves_timer {
            timer.as_mut().reset(Instant::from_std(shared.epoch + due));
        }
        self.apply_effects(cx);
        let is_written = self.poll_writes(cx);
        self.end_fast_releases(is_written);
        if stage == Stage::Closed {
            _ = shared.closed.set(());
        }
        if timer.poll(cx).is_ready() || yields {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    /// Wakes the callers that have their answers if there are several, and returns whether it has.
    /// They then run on other cores while the driver writes.
    fn wake_several(&mut self) -> bool {
        let mut state = self.shared.lock();
        let Machine { finished, effects, events, .. } = &mut state.machine;
        // A caller may exit next, and the exit waits only for lines and events that are queued.
        let has_reports = !effects.is_empty() || !events.is_empty();
        if has_reports || !are_several(finished) {
            return false;
        }
        self.to_wake.append(finished);
        self.shared.inbox().own_writes = 0;
        drop(state);
        self.wake_callers();
        true
    }

    fn poll_dials(&mut self, cx: &mut Context<'_>) {
        self.preparations.retain_mut(|&mut (id, ref mut preparation)| {
            let Poll::Ready(result) = preparation.as_mut().poll(cx) else { return true };
            let machine = &mut self.shared.lock_now().machine;
            match result {
                Ok(plan) => machine.prepared(id, plan),
                Err(error) => machine.disconnected(id, &error.to_string()),
            }
            false
        });
        self.dials.retain_mut(|&mut (id, ref mut dial)| {
            let Poll::Ready(result) = dial.as_mut().poll(cx) else { return true };
            match result {
                Ok(stream) => {
                    let driver = cx.waker().clone();
                    let link = Link { id, stream, unsent: Vec::new(), is_flushed: true, driver };
                    self.shared.links().push(link);
                    self.shared.lock_now().machine.dialled(id);
                }
                Err(error) => self.shared.lock_now().machine.disconnected(id, &error.to_string()),
            }
            false
        });
    }

    /// Returns whether an answer has caused a further request.
    fn poll_reads(&mut self, cx: &mut Context<'_>) -> bool {
        let mut has_follow_up = false;
        for link in self.shared.links().iter_mut() {
            let end = link.poll_read(cx, &mut self.buffer, &self.shared, &mut has_follow_up);
            if let Poll::Ready(error) = end {
                self.shared.lock_now().machine.disconnected(link.id, &error.to_string());
            }
        }
        has_follow_up
    }

    /// Returns whether the kernel has taken all output of the links.
    fn poll_writes(&mut self, cx: &mut Context<'_>) -> bool {
        let mut links = self.shared.links();
        for link in links.iter_mut() {
            if let Poll::Ready(Err(error)) = link.poll_write(cx) {
                self.shared.lock_now().machine.disconnected(link.id, &error.to_string());
                cx.waker().wake_by_ref();
            }
        }
        links.iter().all(|link| link.is_flushed)
    }

    /// Behind a full socket, the callers of fast releases wait for their answers instead.
    fn end_fast_releases(&mut self, is_written: bool) {
        if !is_written || self.unwritten.is_empty() {
            return self.unwritten.clear();
        }
        let mut state = self.shared.lock();
        state.machine.written(&mut self.unwritten);
        self.to_wake.append(&mut state.machine.finished);
    }

    fn take_outputs(&mut self, links: &mut [Link], state: &mut State) {
        Link::fill(links, &mut self.unwritten, &mut state.machine);
        self.effects.append(&mut state.machine.effects);
        self.events.append(&mut state.machine.events);
        self.to_wake.append(&mut state.machine.finished);
    }

    fn apply_effects(&mut self, cx: &Context<'_>) {
        self.events.drain(..).for_each(|event| self.shared.reports.queue_event(event));
        for effect in self.effects.drain(..) {
            match effect {
                Effect::Prepare { conn, address, listed } => {
                    self.preparations.push((conn, self.dialer.prepare(address, listed)));
                    cx.waker().wake_by_ref();
                }
                Effect::Dial { conn, address, peer } => {
                    self.dials.push((conn, self.dialer.dial(address, peer)));
                    cx.waker().wake_by_ref();
                }
                Effect::Reset(conn) => {
                    self.preparations.retain(|(id, _)| *id != conn);
                    self.dials.retain(|(id, _)| *id != conn);
                    for link in self.shared.links().extract_if(.., |link| link.id == conn) {
                        link.stream.discard_unsent();
                    }
                }
                Effect::Reached { address, listed } => {
                    if let Some(lifelines) = &self.shared.lifelines {
                        lifelines.check(address, listed);
                    }
                }
                Effect::Retired(address) => {
                    if let Some(lifelines) = &self.shared.lifelines {
                        lifelines.give_up(&address);
                    }
                }
                Effect::Untie { key, token } => {
                    if let Some(lifelines) = &self.shared.lifelines {
                        lifelines.untie(&key, token);
                    }
                    cx.waker().wake_by_ref();
                }
                Effect::Log(level, message) => self.shared.reports.queue_line(level, message),
            }
        }
    }
}

/// Also runs when the runtime shuts down. No caller hangs then, and the release of a lock that was
/// dropped at the end of `main` still goes out.
impl Drop for Driver {
    fn drop(&mut self) {
        let shared = Arc::clone(&self.shared);
        shared.inbox().is_closed = true;
        let mut links = shared.links();
        let mut state = shared.lock_now();
        let is_finished = !state.machine.can_release();
        let outstanding_for = shared.step(&mut state.machine, |machine| {
            machine.orphan("its runtime has shut down");
            machine.outstanding_for()
        });
        let is_broken = state.machine.is_broken();
        self.take_outputs(&mut links, &mut state);
        drop(state);
        if is_broken {
            links.drain(..).for_each(|link| link.stream.discard_unsent());
        }
        run_foreign(|| links.iter_mut().for_each(|link| _ = link.write_now()));
        drop(links);

        let has_panicked = is_broken || thread::panicking();
        if has_panicked {
            self.effects.retain(Effect::is_log);
        }
        let cx = &mut Context::from_waker(Waker::noop());
        run_foreign(|| self.apply_effects(cx));
        if let Some(lifelines) = &shared.lifelines {
            // After a panic, an untie may be missing.
            let outstanding_for = outstanding_for.ok().filter(|_| !has_panicked);
            lifelines.close_after(outstanding_for.unwrap_or_default());
        }
        // A runtime drops its tasks in any order, so guards may still have releases to send.
        if is_finished {
            for mut link in shared.links().drain(..) {
                run_foreign(|| _ = Pin::new(&mut link.stream).poll_shutdown(cx));
            }
        }
        self.wake_callers();
        shared.reports.close();
        overrun::watch_without_driver(&shared);
        _ = shared.closed.set(());
        if !is_finished {
            // The runtime has ended, so the process may exit next.
            shared.reports.drain(thread::current().id());
        }
    }
}
