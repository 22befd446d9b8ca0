//! Work that still runs after the loss of its lock gets one warning (SPEC.md 13.32).

use std::cell::Cell;
use std::future::pending;
use std::pin::Pin;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use super::cluster::{ADDRESSES, Cluster};
use super::warnings::warnings;
use super::{HOUR, kind, ms, threads};
use crate::{Client, ErrorKind, Lock, Result};

const WARNING: &str = r#"lock "door": the work still runs after the loss of its lock"#;
/// The limit for anything that should happen at once on the real clock.
const PATIENCE: Duration = Duration::from_secs(60);

async fn endless<L>(_: &L) -> Result<()> {
    pending().await
}

/// Lets the work begin, and doesn't poll it again. So it stays, like work that blocks its thread.
async fn stuck<'a>(block: impl Future + 'a) -> Pin<Box<dyn Future<Output = ()> + 'a>> {
    let mut block = Box::pin(async { _ = block.await });
    timeout(ms(100), &mut block).await.unwrap_err();
    block
}

fn overruns() -> Vec<String> {
    warnings().into_iter().filter(|line| line.contains("still runs after the loss")).collect()
}

#[track_caller]
fn assert_one_warning() {
    let lines = overruns();
    assert!(matches!(&lines[..], [line] if line.starts_with(WARNING)), "{lines:?}");
}

/// The lock is lost after `millis`, give or take the 100 ms of `stuck`.
async fn assert_warns_once_of_loss_after(millis: u64) {
    sleep(ms(millis + 4800)).await;
    assert_eq!(overruns(), [""; 0]);
    sleep(ms(300)).await;
    assert_one_warning();
    sleep(ms(60_000)).await;
    assert_eq!(overruns(), [""; 0]);
}

async fn start() -> (Cluster, Client) {
    warnings();
    Cluster::start().await
}

#[tokio::test(start_paused = true)]
async fn each_form_of_a_block_gets_one_warning() {
    let (_cluster, client) = start().await;
    let door = || client.acquire("door").max_hold(ms(1000));
    for form in 0..5 {
        let _block = match form {
            0 => stuck(door().run(endless)).await,
            1 => stuck(door().run_if_free(endless)).await,
            2 => stuck(door().lead(endless)).await,
            3 => stuck(door().run_once(ms(60_000), endless)).await,
            _ => stuck(client.acquire_all(["door", "gate"]).max_hold(ms(1000)).run(endless)).await,
        };
        assert_warns_once_of_loss_after(1000).await;
    }
}

#[tokio::test(start_paused = true)]
async fn soft_break_is_a_loss() {
    let (cluster, client) = start().await;
    let _block = stuck(client.acquire("door").lease(ms(30_000)).run(endless)).await;
    cluster.state().refusal = Some("not-held");
    assert_warns_once_of_loss_after(10_000).await;
}

#[tokio::test(start_paused = true)]
async fn release_by_token_is_a_loss() {
    let (cluster, client) = start().await;
    let _block = stuck(client.acquire("door").run(endless)).await;
    client.release("door", cluster.holder("door").unwrap()).await.unwrap();
    assert_warns_once_of_loss_after(0).await;
}

#[tokio::test(start_paused = true)]
async fn closing_is_a_loss() {
    let (_cluster, client) = start().await;
    let _block = stuck(client.acquire("door").lease(HOUR).run(endless)).await;
    tokio::join!(client.close(), assert_warns_once_of_loss_after(0));
}

#[tokio::test(start_paused = true)]
async fn failure_of_the_client_is_a_loss() {
    let (_cluster, client) = start().await;
    let _block = stuck(client.acquire("door").run(endless)).await;
    let in_five_seconds = client.now() + ms(5000);
    client.shared().input(|machine| {
        machine.fail("on purpose");
        machine.warn_of_overruns(in_five_seconds);
    });
    sleep(ms(10)).await;
    assert_one_warning();
}

/// Waits on the real clock until the client's state has only so many owners, and so no thread.
fn await_owners(client: &Client, owners: usize) {
    let began = Instant::now();
    while Arc::strong_count(client.shared()) > owners {
        assert!(began.elapsed() < PATIENCE, "a thread is left");
        thread::sleep(ms(5));
    }
}

#[tokio::test(start_paused = true)]
async fn warning_outlives_the_driver_of_a_closed_client() {
    let (cluster, _other) = start().await;
    threads::block(); // The log's lines wait for this thread, whose warnings the test can see.
    let client = cluster.connect(Client::builder(ADDRESSES)).await;
    let block = stuck(client.acquire("door").lease(ms(5000)).run(endless)).await;
    let owners_without_driver = Arc::strong_count(client.shared()) - 1;
    client.shared().input(|machine| machine.close(ms(1000)));
    sleep(ms(4900)).await;
    assert!(!client.shared().lock().machine.can_release(), "the driver has not ended");
    await_owners(&client, owners_without_driver);
    threads::unblock();
    assert_one_warning();
    drop(block);
}

#[tokio::test(start_paused = true)]
async fn work_that_ends_after_the_driver_leaves_no_thread_and_no_warning() {
    let (_cluster, client) = start().await;
    let block = stuck(client.acquire("door").run(endless)).await;
    client.shared().input(|machine| machine.fail("on purpose"));
    sleep(ms(10)).await;
    assert!(client.shared().lock().machine.awaits_overrun());
    drop(block);
    assert!(!client.shared().lock().machine.awaits_overrun());
    await_owners(&client, 1);
}

#[tokio::test(start_paused = true)]
async fn work_that_ends_in_time_gets_no_warning() {
    let (_cluster, client) = start().await;
    let door = || client.acquire("door").max_hold(ms(1000));
    assert_eq!(kind(door().run(endless).await), ErrorKind::LeaseLost);
    let block = stuck(door().run(endless)).await;
    sleep(ms(5800)).await;
    drop(block);
    sleep(ms(60_000)).await;
    assert_eq!(overruns(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn lock_without_known_work_gets_no_warning() {
    let (_cluster, client) = start().await;
    let request = |key| client.acquire(key).max_hold(ms(1000));
    let guard = request("guard").await.unwrap();
    let detach = async |lock: &Lock| {
        lock.detach()?;
        endless(lock).await
    };
    let _detached = stuck(request("detached").run(detach)).await;

    // This block is granted while nobody polls it, so its work never begins.
    let has_begun = Cell::new(false);
    let note_begin = async |_: &Lock| {
        has_begun.set(true);
        Result::<()>::Ok(())
    };
    let holder = client.acquire("late").await.unwrap();
    let _late = stuck(request("late").run(note_begin)).await;
    drop(holder);

    sleep(ms(60_000)).await;
    assert!(!guard.is_held() && !has_begun.get());
    assert_eq!(overruns(), [""; 0]);
}
