//! Where callers leave their acquires and releases while there are several of them. The machine
//! then stays in the cache of the driver's core, and nobody waits for its mutex.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use crate::machine::{Id, Machine, Options, Ticket, Time};

/// A caller that finds so many inputs runs them itself, so a stalled driver lets nothing pile up.
const MAX_INPUTS: usize = 256;

/// Tells whether the release of a lock may end without its answer.
pub(crate) type MayGo = fn(&mut Machine, Id) -> bool;

pub(crate) enum Input {
    Acquire {
        ticket: Ticket,
        key: Arc<str>,
        value: Arc<[u8]>,
        options: Options,
    },
    /// If `may_go` holds for all locks, the calls end when the kernel has the releases.
    Release {
        locks: Vec<(Ticket, Id)>,
        wait: Duration,
        may_go: MayGo,
    },
}

impl Input {
    pub fn run(self, machine: &mut Machine) {
        match self {
            Self::Acquire { ticket, key, value, options } => {
                machine.call(ticket, |machine, call| machine.acquire(call, key, value, options));
            }
            Self::Release { locks, wait, may_go } => {
                // All calls are known before the first step, so that its panic would end them all.
                let register = |(ticket, lock)| (machine.register(ticket), lock);
                let locks: Vec<_> = locks.into_iter().map(register).collect();
                let may_go = locks.iter().all(|&(_, lock)| may_go(machine, lock));
                for &(call, lock) in &locks {
                    machine.release_as(call, lock, wait);
                }
                // This is settled before an answer can come, so that a quick `not-held` is logged, too.
                if may_go {
                    let calls: Vec<_> = locks.into_iter().map(|(call, _)| call).collect();
                    machine.let_go(&calls);
                }
            }
        }
    }
}

pub(crate) struct Inbox {
    /// Whoever locks the machine runs these first, so no call overtakes an earlier one. Each has
    /// the time of its call, from which a wait counts, and by which a release is judged.
    pub inputs: VecDeque<(Time, Input)>,
    /// Is `None` if the driver has been woken, and will lock the machine again.
    pub driver: Option<Waker>,
    /// How many more requests their callers write. The driver writes the others, several at a time.
    pub own_writes: u8,
    /// The driver runs on the program's runtime, and not on a thread of its own.
    pub driver_is_task: bool,
    /// The client is closed, so the driver may be gone.
    pub is_closed: bool,
    /// This process is the child of a `fork`, as far as `fork_guard` was asked.
    pub has_forked: bool,
    /// Unlike the id of the process, it costs no system call. It tells of each `fork` only once.
    fork_guard: forkguard::Guard,
}

/// When a caller writes its requests itself, instead of leaving them to the driver's next batch.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum OwnWrite {
    /// If one of [`Inbox::own_writes`] is left, which the write uses up.
    Counted,
    /// Likewise, but none is used up, so that a lone caller ends nested blocks without the driver.
    /// It also writes if the driver is a task, because the program can stall or end that task.
    FastRelease,
    Always,
}

impl Inbox {
    pub fn new() -> Self {
        Self {
            inputs: VecDeque::new(),
            driver: None,
            own_writes: 0,
            driver_is_task: false,
            is_closed: false,
            has_forked: false,
            fork_guard: forkguard::new(),
        }
    }

    pub fn may_write(&self, own_write: OwnWrite) -> bool {
        match own_write {
            OwnWrite::Counted => self.own_writes > 0,
            OwnWrite::FastRelease => self.own_writes > 0 || self.driver_is_task,
            OwnWrite::Always => true,
        }
    }

    /// Whether this process is the child of a `fork`, which lacks the driver.
    pub fn is_in_child(&mut self) -> bool {
        self.has_forked |= self.fork_guard.detected_fork();
        self.has_forked
    }

    /// Whether a caller may leave an input to the driver.
    pub fn is_open(&mut self) -> bool {
        !self.is_closed && !self.is_in_child() && self.inputs.len() < MAX_INPUTS
    }
}
