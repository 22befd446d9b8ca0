//! The one task that gives the machine its sockets and its timer.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

use crate::machine::{ConnId, Effect, Machine};
use crate::shared::{Shared, State};
use crate::transport::{Connection, Dial, Dialling, Stream};

const READ_BUFFER: usize = 16 * 1024;

pub(crate) struct Link {
    id: ConnId,
    stream: Box<dyn Stream>,
    unsent: Vec<u8>,
}

impl Link {
    /// Passes all input to the machine. Is ready only when the connection has ended.
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
        shared: &Shared,
    ) -> Poll<io::Error> {
        loop {
            let mut buffer = ReadBuf::new(buffer);
            if let Err(error) = ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buffer)) {
                return Poll::Ready(error);
            }
            if buffer.filled().is_empty() {
                return Poll::Ready(io::Error::other("closed by the server"));
            }
            shared.lock_now().machine.received(self.id, buffer.filled());
        }
    }

    /// Writes as much as the socket takes without waiting.
    pub fn write_now(&mut self, machine: &mut Machine) {
        machine.take_output(self.id, &mut self.unsent);
        _ = self.poll_write(&mut Context::from_waker(Waker::noop()));
    }

    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => _ = self.unsent.drain(..written),
            }
        }
        Pin::new(&mut self.stream).poll_flush(cx)
    }
}

pub(crate) struct Driver {
    shared: Arc<Shared>,
    dialer: Box<dyn Dial>,
    dials: Vec<(ConnId, Dialling)>,
    links: Vec<Link>,
    buffer: Vec<u8>,
    effects: Vec<Effect>,
    to_wake: Vec<Waker>,
}

impl Driver {
    pub fn new(shared: Arc<Shared>, dialer: impl Dial) -> Self {
        Self {
            shared,
            dialer: Box::new(dialer),
            dials: Vec::new(),
            links: Vec::new(),
            buffer: vec![0; READ_BUFFER],
            effects: Vec::new(),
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
        let mut timer = pin!(tokio::time::sleep(Duration::ZERO));
        let shared = Arc::clone(&self.shared);
        poll_fn(|cx| self.poll(cx, &shared, timer.as_mut())).await;
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
        shared: &Shared,
        mut timer: Pin<&mut Sleep>,
    ) -> Poll<()> {
        // Input comes before timers, so that after a stall a server that has answered does not
        // look silent.
        let timer_fired = timer.is_elapsed();
        self.poll_dials(cx);
        self.poll_reads(cx);

        let mut state = shared.lock_now();
        if timer_fired {
            state.machine.tick();
        }
        if state.machine.may_stop() {
            return Poll::Ready(());
        }
        self.take_outputs(&mut state);
        state.driver.get_or_insert_with(|| cx.waker().clone());
        state.driver_due = state.machine.next_deadline();
        let deadline = shared.epoch + state.driver_due;
        drop(state);

        // A timer that fires too early costs less than moving it with every call.
        if timer_fired || deadline < timer.deadline() {
            timer.as_mut().reset(deadline);
        }
        // Yielding behind several callers lets their next requests share one write.
        let yields = self.to_wake.len() > 1;
        self.apply_effects(cx);
        self.poll_writes(cx);
        self.to_wake.drain(..).for_each(Waker::wake);
        if timer.poll(cx).is_ready() || yields {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    fn poll_dials(&mut self, cx: &mut Context<'_>) {
        self.dials.retain_mut(|&mut (id, ref mut dial)| {
            let Poll::Ready(result) = dial.as_mut().poll(cx) else { return true };
            let machine = &mut self.shared.lock_now().machine;
            match result {
                Ok(Connection { stream, peer, secret }) => {
                    machine.dialled(id, peer, secret.as_deref());
                    self.links.push(Link { id, stream, unsent: Vec::new() });
                }
                Err(error) => machine.disconnected(id, &error.to_string()),
            }
            false
        });
    }

    fn poll_reads(&mut self, cx: &mut Context<'_>) {
        for link in &mut self.links {
            if let Poll::Ready(error) = link.poll_read(cx, &mut self.buffer, &self.shared) {
                self.shared.lock_now().machine.disconnected(link.id, &error.to_string());
            }
        }
    }

    fn poll_writes(&mut self, cx: &mut Context<'_>) {
        for link in &mut self.links {
            if let Poll::Ready(Err(error)) = link.poll_write(cx) {
                self.shared.input(|machine| machine.disconnected(link.id, &error.to_string()));
            }
        }
    }

    fn take_outputs(&mut self, State { machine, callers, .. }: &mut State) {
        for link in &mut self.links {
            machine.take_output(link.id, &mut link.unsent);
        }
        self.effects.append(&mut machine.effects);
        self.to_wake.extend(machine.finished.drain(..).filter_map(|call| callers.remove(&call)));
    }

    fn apply_effects(&mut self, cx: &Context<'_>) {
        for effect in self.effects.drain(..) {
            match effect {
                Effect::Dial { conn, address, listed } => {
                    self.dials.push((conn, self.dialer.dial(address, listed)));
                    cx.waker().wake_by_ref();
                }
                Effect::Reset(conn) => {
                    self.dials.retain(|(id, _)| *id != conn);
                    for link in self.links.extract_if(.., |link| link.id == conn) {
                        link.stream.discard_unsent();
                    }
                }
                Effect::Log(level, message) => log::log!(target: "stile_lock", level, "{message}"),
            }
        }
    }
}

/// Also runs when the runtime shuts down. No caller hangs then, and the release of a lock that was
/// dropped at the end of `main` still goes out.
impl Drop for Driver {
    fn drop(&mut self) {
        let shared = Arc::clone(&self.shared);
        let mut state = shared.lock_now();
        let was_closed = state.machine.is_closed();
        state.machine.stop();
        self.take_outputs(&mut state);
        for link in &mut self.links {
            link.write_now(&mut state.machine);
        }
        if !was_closed {
            state.orphans.append(&mut self.links);
        }
        drop(state);

        let cx = &mut Context::from_waker(Waker::noop());
        if !thread::panicking() {
            self.apply_effects(cx); // The panic may have come from the logger.
        }
        for mut link in self.links.drain(..) {
            _ = Pin::new(&mut link.stream).poll_shutdown(cx);
        }
        self.to_wake.drain(..).for_each(Waker::wake);
        _ = shared.stopped.set(());
    }
}
