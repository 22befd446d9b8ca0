//! A client that can't go on tells every holder, and fails every call with the cause (SPEC.md 13.34).

use std::error::Error as _;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::runtime;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::cluster::{ADDRESSES, Cluster, wall_time};
use super::{Dice, HOUR, ms, threads};
use crate::driver::queue::Spawn;
use crate::driver::transport::{Dial, Dialling, Preparing, Stream};
use crate::machine::address::Address;
use crate::{Builder, Client, Error, ErrorKind, EventKind, Lock, Result};

const PANIC: &str = r#"it panicked with message "on purpose""#;
/// The limit for anything that should happen at once on the real clock.
const PATIENCE: Duration = Duration::from_secs(60);

/// How many more uses of the network lead to a panic. Zero stands for no panic.
#[derive(Clone, Default)]
struct Countdown(Arc<AtomicU64>);

impl Countdown {
    fn count(&self) {
        let left = self.0.try_update(SeqCst, SeqCst, |left| left.checked_sub(1));
        assert!(left != Ok(1), "on purpose");
    }
}

/// A network or a connection that panics at the end of the countdown.
struct Faulty<T>(T, Countdown);

impl Dial for Faulty<Cluster> {
    fn wall_clock(&self) -> fn() -> SystemTime {
        wall_time
    }

    fn spawn(&self) -> Spawn {
        threads::spawn
    }

    fn prepare(&self, address: Address, listed: bool) -> Preparing {
        self.1.count();
        self.0.prepare(address, listed)
    }

    fn dial(&self, address: Address, peer: SocketAddr) -> Dialling {
        let (dial, countdown) = (self.0.dial(address, peer), self.1.clone());
        Box::pin(async move {
            countdown.count();
            Ok(Box::new(Faulty(dial.await?, countdown)) as Box<dyn Stream>)
        })
    }
}

impl Stream for Faulty<Box<dyn Stream>> {
    fn discard_unsent(&self) {}
}

impl AsyncRead for Faulty<Box<dyn Stream>> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.1.count();
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Faulty<Box<dyn Stream>> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.1.count();
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

/// A client with every kind of holder and of waiting call.
struct Scene {
    client: Client,
    countdown: Countdown,
    guards: Vec<Arc<Lock>>,
    /// Each of them ends only with an error.
    calls: JoinSet<Result<()>>,
    losses: Arc<Mutex<Vec<String>>>,
}

impl Scene {
    async fn connect(cluster: &Cluster, builder: Builder) -> Self {
        let (countdown, losses) = (Countdown::default(), Arc::new(Mutex::new(Vec::new())));
        let heard = Arc::clone(&losses);
        let builder = builder.retry_for(HOUR).on_event(move |event| {
            if event.kind == EventKind::Loss {
                heard.lock().unwrap().extend(event.key.as_deref().map(String::from));
            }
        });
        let network = Faulty(cluster.clone(), countdown.clone());
        let client = builder.connect_with(network, [9; 16]).await.unwrap();
        Self { client, countdown, guards: Vec::new(), calls: JoinSet::new(), losses }
    }

    async fn hold_and_wait(&mut self, lease: Duration) {
        let client = &self.client;
        let request = |key| client.acquire(key).lease(lease);
        let (_, token) = request("resumed").await.unwrap().detach().unwrap();
        for lock in [request("guard").await, request("resumed").resume(token).await] {
            let lock = lock.unwrap();
            let lost = lock.lost();
            self.calls.spawn(async { Err(lost.await) });
            self.guards.push(Arc::new(lock));
        }
        let (begins, mut begun) = mpsc::unbounded_channel();
        let work = async move |_: &Lock| {
            begins.send(()).unwrap();
            pending::<Result<()>>().await
        };
        let (of_set, of_job, job) = (work.clone(), work.clone(), request("job"));
        let set = client.acquire_all(["a", "b"]).lease(lease);
        self.calls.spawn(set.run(async move |locks| of_set(&locks[0]).await));
        self.calls.spawn(async { job.run_once(ms(60_000), of_job).await.map(drop) });
        self.calls.spawn(request("block").run(work.clone()));
        self.calls.spawn(request("leader").lead(work.clone()));
        for _ in 0..4 {
            begun.recv().await.unwrap();
        }
        self.calls.spawn(request("guard").lead(work));
        let (waiter, mut watch) = (request("guard"), client.watch("guard"));
        self.calls.spawn(async { waiter.await.map(drop) });
        self.calls.spawn(async move {
            loop {
                watch.next().await?;
            }
        });
    }

    /// Keeps the callers and the driver busy with short calls.
    fn keep_busy(&mut self, lease: Duration) {
        for number in 0..3 {
            let (client, guard) = (self.client.clone(), Arc::clone(&self.guards[number % 2]));
            let keys = [format!("c{number}"), format!("d{number}")];
            self.calls.spawn(async move {
                loop {
                    client.acquire_all(&keys).await?.release().await?;
                    drop(client.acquire(&keys[0]).await?);
                    let lock = client.acquire(&keys[0]).await?;
                    client.release(lock.key(), lock.token()).await?;
                    _ = guard.is_held();
                    guard.keep(lease).await?;
                    client.acquire(&keys[1]).run(async |_| Result::<()>::Ok(())).await?;
                }
            });
        }
    }

    /// Plans a panic inside the machine's mutex, or outside of it.
    fn plan_panic(&self, dice: &mut Dice) {
        if dice.roll(3) == 0 {
            return self.countdown.0.store(1 + dice.roll(300), SeqCst);
        }
        let machine = &mut self.client.shared().lock().machine;
        machine.panics_at = machine.steps.get() + 1 + dice.roll(200);
    }

    async fn assert_ends(mut self, limit: Duration, causes: &[&str]) {
        let assert_cause = |error: Error| {
            let cause = error.source().map(ToString::to_string).unwrap_or_default();
            assert!(causes.contains(&&*cause) && error.to_string().contains(&cause), "{error}");
            assert_eq!(error.kind(), ErrorKind::Closed);
        };
        for result in timeout(limit, self.calls.join_all()).await.expect("a call is not told") {
            assert_cause(result.unwrap_err());
        }
        let later = || self.client.acquire("later");
        assert_cause(later().await.unwrap_err());
        assert_cause(later().resume(1).await.unwrap_err());
        assert_cause(later().lead(async |_| Result::<()>::Ok(())).await.unwrap_err());
        assert_cause(self.client.acquire_all(["a", "b"]).await.unwrap_err());
        assert_cause(self.client.holder("later").await.unwrap_err());
        assert_cause(self.client.release("later", 1).await.unwrap_err());
        for guard in self.guards.drain(..) {
            assert!(!guard.is_held() && guard.expires().is_none() && !guard.lease().is_zero());
            assert_cause(guard.detach().unwrap_err());
            assert_cause(Arc::into_inner(guard).unwrap().release().await.unwrap_err());
        }
        timeout(limit, self.client.close()).await.expect("close hangs");
        for key in ["guard", "resumed", "a", "b", "job", "block", "leader"] {
            // A caller's thread may still be running the hook.
            let heard = async {
                while !self.losses.lock().unwrap().iter().any(|lost| lost == key) {
                    sleep(ms(1)).await;
                }
            };
            timeout(limit, heard).await.expect(key);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn panic_at_any_point_tells_every_holder_before_its_lease_ends() {
    for seed in 0..100 {
        println!("seed {seed}");
        let (cluster, _) = Cluster::start().await;
        let mut dice = Dice(seed);
        let builder = Client::builder(ADDRESSES).fast_release(dice.roll(2) == 0);
        let mut scene = Scene::connect(&cluster, builder.dedicated_thread(false)).await;
        scene.hold_and_wait(ms(3000)).await;
        // The panic may come in a renewal, and in a failover.
        sleep(ms(dice.roll(2) * 980)).await;
        scene.keep_busy(ms(3000));
        scene.plan_panic(&mut dice);
        match dice.roll(4) {
            0 => cluster.hand_off(2),
            1 => cluster.reset(2),
            _ => {}
        }
        scene.assert_ends(ms(1000), &[PANIC]).await;
        sleep(ms(10)).await;
        assert_eq!(cluster.connections(), 0);
    }
}

#[tokio::test]
async fn panic_at_any_point_ends_a_client_with_its_own_thread() {
    for seed in 0..20 {
        println!("seed {seed}");
        let (cluster, _) = Cluster::start().await;
        let mut dice = Dice(seed);
        let builder = Client::builder("server:1").fast_release(dice.roll(2) == 0);
        let mut scene = Scene::connect(&cluster, builder).await;
        scene.hold_and_wait(HOUR).await;
        scene.keep_busy(HOUR);
        scene.plan_panic(&mut dice);
        // A caller may find the mutex poisoned before the driver has named the cause.
        scene.assert_ends(PATIENCE, &[PANIC, "one of its threads panicked"]).await;
    }
}

#[cfg(feature = "blocking")]
#[tokio::test]
async fn panic_at_any_point_ends_a_driver_that_is_on_loan() {
    for seed in 0..10 {
        let (cluster, _) = Cluster::start().await;
        let mut builder = Client::builder("server:1");
        builder.is_blocking = true;
        let scene = Scene::connect(&cluster, builder).await;
        let lock = scene.client.acquire("guard").lease(HOUR).await.unwrap();
        let lost = lock.lost();
        scene.plan_panic(&mut Dice(seed));
        let (sender, failed) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || {
            let error = std::iter::repeat_with(|| lock.blocking_keep(HOUR)).find_map(Result::err);
            sender.send(error.unwrap())
        });
        let (error, loss) =
            timeout(PATIENCE, async { (failed.await.unwrap(), lost.await) }).await.unwrap();
        assert!(
            [error, loss].iter().all(|error| error.to_string().contains("panicked")),
            "seed {seed}"
        );
        timeout(PATIENCE, scene.client.close()).await.unwrap();
    }
}

#[tokio::test]
async fn runtime_that_ends_under_the_driver_is_named_as_the_cause() {
    let (cluster, _) = Cluster::start().await;
    let drivers =
        runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let builder = Client::builder("server:1").dedicated_thread(false);
    let mut scene =
        drivers.spawn(async move { Scene::connect(&cluster, builder).await }).await.unwrap();
    scene.hold_and_wait(HOUR).await;
    drivers.shutdown_background();
    scene.assert_ends(PATIENCE, &["its runtime has shut down"]).await;
}

#[test]
fn runtime_without_timers_is_named_as_the_cause() {
    let runtime = runtime::Builder::new_current_thread().build().unwrap();
    let builder = Client::builder(ADDRESSES).dedicated_thread(false);
    let error = runtime.block_on(builder.connect_with(Cluster::default(), [9; 16])).unwrap_err();
    assert!(error.to_string().contains("timers are disabled"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn lead_returns_quietly_if_the_panic_comes_after_the_close() {
    let (_cluster, client) = Cluster::start().await;
    let lead = client.acquire("leader").lead(async |_| pending::<Result<()>>().await);
    let close = async {
        sleep(ms(100)).await;
        client.shared().input(|machine| machine.close(ms(1000)));
        client.shared().input(|_| panic!("on purpose"));
        client.close().await;
    };
    tokio::join!(lead, close).0.unwrap();
}
