//! Lets the only caller of a blocking client run the driver while it waits.
//!
//! The caller then reads its answer itself, and no other thread wakes up. The client's thread takes
//! the driver back when the caller stays away, or when a second caller waits.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::task::{Poll, Waker};
use std::thread::{self, JoinHandle, Thread};
use std::time::Duration;
use std::{io, mem};

use tokio::runtime::{self, Handle, Runtime};
use tokio::time::{Sleep, sleep};

use super::{Driver, wake};

/// The thread lends the driver after so many answers in a row for a caller that was alone.
const LEND_AFTER: u32 = 4;
/// How often the thread checks that the caller still comes. A renewal is late by twice this at most.
const CHECK_EVERY: Duration = Duration::from_millis(2);

struct Engine {
    runtime: Runtime,
    /// Is `None` when the client has stopped.
    driver: Option<Driver>,
    timer: Pin<Box<Sleep>>,
}

impl Engine {
    /// Runs the driver until it stops or `is_over` says so. `is_over` wakes the callers.
    fn run(&mut self, mut is_over: impl FnMut(&mut Driver) -> bool) {
        self.runtime.block_on(poll_fn(|cx| {
            let Some(mut driver) = self.driver.take() else { return Poll::Ready(()) };
            let has_stopped = driver.poll(cx, self.timer.as_mut()).is_ready();
            if has_stopped || is_over(self.driver.insert(driver)) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        }));
    }
}

/// Tokio can't run a runtime inside another, nor on a thread that is ending.
pub(crate) fn may_run_driver() -> bool {
    Handle::try_current().is_err_and(|error| error.is_missing_context())
}

pub(crate) struct Turns {
    engine: Mutex<Option<Engine>>,
    thread: OnceLock<Thread>,
    /// A caller may run the driver.
    is_lent: AtomicBool,
    /// A caller has run the driver since the thread's last check.
    is_used: AtomicBool,
    /// How many callers wait while another thread runs the driver.
    parked: AtomicUsize,
}

impl Turns {
    pub fn spawn(driver: Driver) -> io::Result<(Arc<Self>, JoinHandle<()>)> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let turns = Arc::new(Self {
            engine: Mutex::default(),
            thread: OnceLock::new(),
            is_lent: AtomicBool::new(false),
            is_used: AtomicBool::new(false),
            parked: AtomicUsize::new(0),
        });
        let own = Arc::clone(&turns);
        let thread = thread::Builder::new().name("stile-lock".into()).spawn(move || {
            let timer = {
                let _context = runtime.enter();
                Box::pin(sleep(Duration::ZERO))
            };
            own.serve(Engine { runtime, driver: Some(driver), timer });
        })?;
        Ok((turns, thread))
    }

    fn serve(&self, engine: Engine) {
        self.thread.get_or_init(thread::current);
        let lock = || self.engine.lock().unwrap_or_else(PoisonError::into_inner);
        *lock() = Some(engine);
        loop {
            let mut slot = lock();
            let callers = slot.as_mut().map(|engine| self.run_until_alone(engine));
            if let Some(stopped) = slot.take_if(|engine| engine.driver.is_none()) {
                return stopped.runtime.shutdown_background(); // A name lookup may hang.
            }
            // The caller must find the engine free when it wakes up.
            drop(slot);
            callers.into_iter().flatten().for_each(wake);
            while self.is_lent.load(SeqCst) && self.is_used.swap(false, SeqCst) {
                thread::park_timeout(CHECK_EVERY);
            }
            self.is_lent.store(false, SeqCst);
        }
    }

    /// Returns the wakers of the last answer, which are not woken yet.
    fn run_until_alone(&self, engine: &mut Engine) -> Vec<Waker> {
        let (mut streak, mut callers) = (0, Vec::new());
        engine.run(|driver| {
            if !driver.to_wake.is_empty() {
                streak = if self.parked.load(SeqCst) > 1 { 0 } else { streak + 1 };
            }
            if streak < LEND_AFTER {
                driver.wake_callers();
                return false;
            }
            self.is_used.store(true, SeqCst);
            self.is_lent.store(true, SeqCst);
            // A second caller that comes after this look sees `is_lent`, and ends the loan itself.
            if self.parked.load(SeqCst) > 1 {
                self.is_lent.store(false, SeqCst);
            }
            callers = mem::take(&mut driver.to_wake);
            true
        });
        callers
    }

    /// Blocks until a waker has set `is_woken`, or for a shorter time.
    pub fn wait(&self, is_woken: &AtomicBool) {
        if self.is_lent.load(SeqCst)
            && may_run_driver()
            && let Ok(Some(engine)) = self.engine.try_lock().as_deref_mut()
            && engine.driver.is_some()
        {
            engine.run(|driver| {
                driver.wake_callers();
                is_woken.load(SeqCst)
            });
            return self.is_used.store(true, SeqCst);
        }
        self.parked.fetch_add(1, SeqCst);
        if self.is_lent.swap(false, SeqCst) {
            self.thread.get().into_iter().for_each(Thread::unpark);
        }
        while !is_woken.load(SeqCst) {
            thread::park();
        }
        self.parked.fetch_sub(1, SeqCst);
    }
}
