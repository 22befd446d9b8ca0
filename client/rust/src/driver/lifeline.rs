//! The connections whose orderly close proves that this process has ended (SPEC.md 13.29).
//!
//! They have a thread of their own. So a blocked runtime leaves no answer unread, and the child of a
//! `fork`, which lacks that thread, never uses or drops them.

mod connection;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use std::{io, process, thread};

use log::Level;
use tokio::net::TcpSocket;
use tokio::runtime::{self, Handle};
use tokio::sync::{Notify, SetOnce, watch};
use tokio::task::AbortHandle;

use self::connection::Lifeline;
use super::log::Reports;
use super::transport::Tcp;
use crate::machine::Settings;
use crate::machine::address::Address;
use crate::machine::wire::Nonce;

const MAX_OWED: usize = 10_000;

/// The token and the key of a grant that must outlive the process.
type Untie = (u64, Arc<str>);

pub(crate) struct Lifelines {
    tcp: Tcp,
    reports: Reports,
    name: String,
    tie: Nonce,
    delay: Duration,
    connect_timeout: Duration,
    pid: u32,
    runtime: Handle,
    closed: SetOnce<()>,
    warning: Once,
    newly_owed: watch::Sender<()>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The task of each address, and the signal that makes the task dial or ping at once.
    tasks: BTreeMap<Address, (AbortHandle, Arc<Notify>)>,
    /// The addresses that have answered `indirect`.
    indirect: BTreeSet<Address>,
    sockets: Vec<Arc<TcpSocket>>,
    owed: BTreeSet<Untie>,
    /// The driver of a closing client, which waits for the unties.
    driver: Option<Waker>,
}

impl Lifelines {
    pub fn start(
        settings: &Settings,
        delay: Duration,
        tcp: Tcp,
        reports: &Reports,
    ) -> io::Result<Arc<Self>> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let lifelines = Arc::new(Self {
            tcp,
            reports: reports.clone(),
            name: settings.name.clone(),
            tie: Nonce::new(true, &settings.random, 0),
            delay,
            connect_timeout: settings.connect_timeout,
            pid: process::id(),
            runtime: runtime.handle().clone(),
            closed: SetOnce::new(),
            warning: Once::new(),
            newly_owed: watch::Sender::new(()),
            state: Mutex::default(),
        });
        let of_thread = Arc::clone(&lifelines);
        thread::Builder::new().name("stile-lifelines".into()).spawn(move || {
            runtime.block_on(of_thread.closed.wait());
            runtime.shutdown_background(); // A name lookup may hang.
        })?;
        for address in BTreeSet::from_iter(&settings.addresses) {
            lifelines.check(address.clone(), true);
        }
        Ok(lifelines)
    }

    /// Returns `None` after the close, and in the child of a `fork`.
    fn state(&self) -> Option<MutexGuard<'_, State>> {
        let lock = || self.state.lock().unwrap_or_else(PoisonError::into_inner);
        (self.pid == process::id()).then(lock).filter(|_| !self.closed.initialized())
    }

    /// Dials the lifeline of an address at once, or pings it.
    pub fn check(self: &Arc<Self>, address: Address, listed: bool) {
        let Some(mut state) = self.state() else { return };
        if state.indirect.contains(&address) {
            return;
        }
        if let Some((_, check)) = state.tasks.get(&address) {
            return check.notify_one();
        }
        let check = Arc::new(Notify::new());
        let lifeline = Lifeline {
            all: Arc::clone(self),
            address: address.clone(),
            listed,
            check: Arc::clone(&check),
        };
        state.tasks.insert(address, (self.runtime.spawn(lifeline.run()).abort_handle(), check));
    }

    pub fn give_up(&self, address: &Address) {
        if let Some((task, _)) = self.state().and_then(|mut state| state.tasks.remove(address)) {
            task.abort();
        }
    }

    /// The address gets no further attempt, even if the client drops it and meets it again.
    fn give_up_for_good(&self, address: &Address) {
        let Some(mut state) = self.state() else { return };
        state.tasks.remove(address);
        state.indirect.insert(address.clone());
    }

    /// From the return until a server has untied the grant, an exit proves nothing.
    pub fn untie(&self, key: &Arc<str>, token: u64) {
        let Some(mut state) = self.state() else { return };
        state.sockets.iter().for_each(|socket| end_by_reset(socket));
        state.owed.insert((token, Arc::clone(key)));
        let is_too_many = state.owed.len() > MAX_OWED;
        drop(state);
        self.newly_owed.send_replace(());
        if is_too_many {
            self.close();
            let warning = "free_after_exit is off from now on, so the lease decides after a crash: \
                           no server has confirmed 10,000 detached locks";
            self.reports.queue_line(Level::Warn, warning.into());
        }
    }

    fn untied(&self, untie: &Untie) {
        let Some(mut state) = self.state() else { return };
        state.owed.remove(untie);
        if !state.owed.is_empty() {
            return;
        }
        state.sockets.iter().for_each(|socket| end_in_order(socket));
        let driver = state.driver.take();
        drop(state);
        driver.into_iter().for_each(Waker::wake);
    }

    /// Is ready when no untie is owed, or no lifeline could send one.
    pub fn poll_untied(&self, cx: &Context<'_>) -> Poll<()> {
        let Some(mut state) = self.state() else { return Poll::Ready(()) };
        if state.owed.is_empty() || state.sockets.is_empty() {
            return Poll::Ready(());
        }
        state.driver = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Stays for the locks that are still outstanding, so that an exit frees them (SPEC.md 13.31).
    pub fn close_after(self: &Arc<Self>, outstanding_for: Duration) {
        if outstanding_for.is_zero() || self.state().is_none() {
            return self.close();
        }
        let lifelines = Arc::clone(self);
        self.runtime.spawn(async move {
            tokio::time::sleep(outstanding_for).await;
            lifelines.close();
        });
    }

    /// From the return on, an exit proves nothing.
    pub fn close(&self) {
        let Some(mut state) = self.state() else { return };
        state.sockets.drain(..).for_each(|socket| end_by_reset(&socket));
        state.owed.clear();
        _ = self.closed.set(());
    }
}

/// A second descriptor of a lifeline's socket, which has `SO_LINGER` 0 before and after this guard.
/// While the guard lives, nothing but the end of the process can close the socket.
struct ResetOnDrop<'a> {
    all: &'a Lifelines,
    socket: Arc<TcpSocket>,
}

impl<'a> ResetOnDrop<'a> {
    fn new(all: &'a Lifelines, socket: TcpSocket) -> Self {
        let guard = Self { all, socket: Arc::new(socket) };
        if let Some(mut state) = all.state() {
            state.sockets.push(Arc::clone(&guard.socket));
            if state.owed.is_empty() {
                end_in_order(&guard.socket);
            }
        }
        guard
    }
}

impl Drop for ResetOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(mut state) = self.all.state() {
            state.sockets.retain(|socket| !Arc::ptr_eq(socket, &self.socket));
        }
        end_by_reset(&self.socket);
    }
}

fn end_by_reset(socket: &TcpSocket) {
    // This fails only if the socket is broken already.
    _ = socket.set_zero_linger();
}

#[allow(deprecated, reason = "only a linger above zero blocks the thread")]
fn end_in_order(socket: &TcpSocket) {
    // If this fails, the lease decides.
    _ = socket.set_linger(None);
}
