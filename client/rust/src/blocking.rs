//! A client for programs without async code.
//!
//! One background thread renews the leases and does the I/O, unless a single caller keeps the
//! client busy: that one reads its answers itself. The calls block the current thread, so don't use
//! them in async code.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! let locks = stile_lock::blocking::Client::connect("127.0.0.1:5625")?;
//! let lock = locks.acquire("orders/42").wait(Duration::from_secs(5)).lock()?;
//! println!("token {}", lock.token());
//! lock.blocking_release()?;
//! # Ok::<(), stile_lock::Error>(())
//! ```
//!
//! The client can't interrupt a thread. Long work must check [`Lock::is_held`] between its steps,
//! or pause with [`Lock::blocking_sleep`]. If a closure still runs 5 seconds after the loss of its
//! lock, the client logs a warning.
//!
//! The lock of `run` or `run_once` ends when the closure returns. The closure must return a
//! `Result`, so the compiler refuses one that only creates a future or an iterator:
//!
//! ```compile_fail,E0308
//! # fn example(locks: stile_lock::blocking::Client) {
//! let _: stile_lock::Result<()> = locks.acquire("orders/42").run(|_| async { println!("late") });
//! # }
//! ```
//!
//! The compiler accepts `Ok(future)` and `Ok(iterator)`, and their code then runs without the lock.
//! Collect an iterator inside the closure, or let it own a guard from [`lock`](Acquire::lock).

use std::cell::RefCell;
use std::fmt::Display;
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

use crate::driver::loan::Turns;
use crate::driver::unless;
use crate::{Acquire, AcquireAll, Builder, Error, Holder, Lock, Locks, Outcome, Period, Result};

/// The blocking form of [`crate::Client`]. For options, see [`Builder::connect_blocking`].
///
/// Dropping the last clone or lock waits up to a second for pending releases.
#[derive(Clone, Debug)]
pub struct Client(crate::Client);

impl Client {
    /// The blocking form of [`crate::Client::connect`].
    pub fn connect(addresses: impl AsRef<str>) -> Result<Self> {
        crate::Client::builder(addresses).connect_blocking()
    }

    /// Prepares to acquire `key`. Finish with [`lock`](Acquire::lock), `if_free`, `run`,
    /// `run_if_free`, `lead` or `run_once`.
    pub fn acquire(&self, key: impl AsRef<str>) -> Acquire<Self> {
        Acquire::new(self.0.clone(), key.as_ref())
    }

    /// Prepares to acquire several keys. Finish with [`lock`](AcquireAll::lock), `if_free`, `run`
    /// or `run_if_free`.
    pub fn acquire_all(&self, keys: impl IntoIterator<Item: AsRef<str>>) -> AcquireAll<Self> {
        AcquireAll::new(self.0.clone(), keys)
    }

    /// The blocking form of [`crate::Client::holder`].
    pub fn holder(&self, key: impl AsRef<str>) -> Result<Option<Holder>> {
        block_on(self.0.turns(), self.0.holder(key))
    }

    /// The blocking form of [`crate::Client::watch`]. The iterator ends after an error, and when
    /// the program closes the client.
    pub fn watch<K: AsRef<str>>(
        &self,
        key: K,
    ) -> impl Iterator<Item = Result<Option<Holder>>> + use<K> {
        let mut watch = Some(self.0.watch(key));
        let turns = self.0.turns();
        std::iter::from_fn(move || match block_on(turns.clone(), watch.as_mut()?.next()) {
            Err(error) => watch.take().filter(|_| !error.is_plain_close()).map(|_| Err(error)),
            holder => Some(holder),
        })
    }

    /// The blocking form of [`crate::Client::release`]. A holder in another process goes on until it
    /// hears of the loss.
    pub fn release(&self, key: impl AsRef<str>, token: u64) -> Result<()> {
        block_on(self.0.turns(), self.0.release(key, token))
    }

    /// The blocking form of [`crate::Client::close`]. It also ends the waits of other threads.
    pub fn close(&self) {
        block_on(self.0.turns(), self.0.close());
    }
}

impl Builder {
    /// The blocking form of [`connect`](Self::connect).
    pub fn connect_blocking(mut self) -> Result<Client> {
        self.is_blocking = true;
        block_on(None, self.dedicated_thread(true).connect()).map(Client)
    }
}

/// The final methods for a [`blocking::Client`](Client). They behave like the async ones, except
/// that they can't interrupt `work` when the lock is lost.
impl Acquire<Client> {
    /// Waits for the lock and returns it.
    pub fn lock(self) -> Result<Lock> {
        block_on(self.client.turns(), self.into_async())
    }

    /// Returns `Ok(Some(lock))`, or `Ok(None)` if others hold the lock.
    ///
    /// **`if let Ok(_guard) = ….if_free()` also runs its block beside the holder**, unlike that line
    /// with `Mutex::try_lock`. Write `if let Some(_guard) = ….if_free()?`, or use `run_if_free`.
    pub fn if_free(self) -> Result<Option<Lock>> {
        block_on(self.client.turns(), self.into_async().if_free())
    }

    /// Acquires the lock, runs `work`, and releases the lock. Fails if it was lost meanwhile.
    pub fn run<T, E: From<Error>>(self, work: impl FnOnce(&Lock) -> Result<T, E>) -> Result<T, E> {
        block_on(self.client.turns(), self.into_async().run(async |lock| work(lock)))
    }

    /// Runs `work` under the lock, or skips it and returns `None` if others hold the lock.
    pub fn run_if_free<T, E: From<Error>>(
        self,
        work: impl FnOnce(&Lock) -> Result<T, E>,
    ) -> Result<Option<T>, E> {
        block_on(self.client.turns(), self.into_async().run_if_free(async |lock| work(lock)))
    }

    /// Runs `work` whenever this client is the leader. `work` must return when its lock is lost.
    ///
    /// **`work` must not return while its service runs**, because that ends the term. Let it wait
    /// with [`Lock::blocking_sleep`], and stop the service when that fails. The call warns once if
    /// `work` returns `Ok` within a second.
    pub fn lead<E: Display>(self, work: impl FnMut(&Lock) -> Result<(), E>) -> Result<()> {
        let work = RefCell::new(work);
        block_on(self.client.turns(), self.into_async().lead(async |term| work.borrow_mut()(term)))
    }

    /// Runs `work` on one machine per `period`, and tells what became of it.
    ///
    /// `work` that stops early, as for a signal, must return an error. Otherwise it counts as done.
    pub fn run_once<T, E: From<Error>>(
        self,
        period: impl Into<Period>,
        work: impl FnOnce(&Lock) -> Result<T, E>,
    ) -> Result<Outcome<T>, E> {
        block_on(self.client.turns(), self.into_async().run_once(period, async |lock| work(lock)))
    }

    /// Takes over a lock that its holder has [detached](Lock::detach). Fails if another caller has
    /// [already resumed](Error::is_already_resumed) it.
    pub fn resume(self, token: u64) -> Result<Lock> {
        block_on(self.client.turns(), self.into_async().resume(token))
    }

    fn into_async(self) -> Acquire {
        let Self { client, key, value, options, .. } = self;
        Acquire { client, key, value, options, kind: PhantomData }
    }
}

/// The final methods for a [`blocking::Client`](Client).
impl AcquireAll<Client> {
    /// Waits for the locks and returns them.
    pub fn lock(self) -> Result<Locks> {
        block_on(self.each.client.turns(), self.into_async())
    }

    /// Returns `Ok(Some(locks))`, or `Ok(None)` if others hold one of the locks.
    ///
    /// **`if let Ok(_guard) = ….if_free()` also runs its block beside the holder.** Write
    /// `if let Some(_guard) = ….if_free()?`, or use `run_if_free`.
    pub fn if_free(self) -> Result<Option<Locks>> {
        block_on(self.each.client.turns(), self.into_async().if_free())
    }

    /// Acquires the locks, runs `work`, and releases them. Fails if one was lost meanwhile.
    pub fn run<T, E: From<Error>>(self, work: impl FnOnce(&Locks) -> Result<T, E>) -> Result<T, E> {
        block_on(self.each.client.turns(), self.into_async().run(async |locks| work(locks)))
    }

    /// Runs `work` under the locks, or skips it and returns `None` if others hold one of them.
    pub fn run_if_free<T, E: From<Error>>(
        self,
        work: impl FnOnce(&Locks) -> Result<T, E>,
    ) -> Result<Option<T>, E> {
        block_on(self.each.client.turns(), self.into_async().run_if_free(async |locks| work(locks)))
    }

    fn into_async(self) -> AcquireAll {
        AcquireAll { keys: self.keys, each: self.each.into_async() }
    }
}

impl Locks {
    /// The blocking form of [`release`](Self::release).
    pub fn blocking_release(self) -> Result<()> {
        block_on(self[0].client.turns(), self.release())
    }
}

/// Methods for threads that run no async code.
impl Lock {
    /// Sleeps for `duration`, but fails as soon as the lock is [lost](Self::lost).
    pub fn blocking_sleep(&self, duration: Duration) -> Result<()> {
        block_on(self.client.turns(), unless(self.lost(), self.client.sleep(duration)))?
    }

    /// The blocking form of [`keep`](Self::keep).
    pub fn blocking_keep(&self, lease: Duration) -> Result<()> {
        block_on(self.client.turns(), self.keep(lease))
    }

    /// The blocking form of [`release`](Self::release).
    pub fn blocking_release(self) -> Result<()> {
        block_on(self.client.turns(), self.release())
    }
}

impl crate::Client {
    pub(crate) fn turns(&self) -> Option<Arc<Turns>> {
        self.shared().turns.get().cloned()
    }
}

struct Unpark {
    thread: Thread,
    is_woken: AtomicBool,
}

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::SeqCst);
        self.thread.unpark();
    }
}

/// Unlike Tokio's `block_on`, this one can nest, so `work` may take further locks.
///
/// The future must wait for nothing but the client that `turns` belongs to.
pub(crate) fn block_on<F: IntoFuture>(turns: Option<Arc<Turns>>, future: F) -> F::Output {
    let unpark = Arc::new(Unpark { thread: thread::current(), is_woken: AtomicBool::new(false) });
    let waker = Waker::from(Arc::clone(&unpark));
    let mut future = pin!(future.into_future());
    loop {
        unpark.is_woken.store(false, Ordering::SeqCst);
        match (future.as_mut().poll(&mut Context::from_waker(&waker)), &turns) {
            (Poll::Ready(output), _) => return output,
            _ if unpark.is_woken.load(Ordering::SeqCst) => {}
            (Poll::Pending, Some(turns)) => turns.wait(&unpark.is_woken),
            (Poll::Pending, None) => thread::park(),
        }
    }
}
