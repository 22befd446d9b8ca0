//! Calls that wait in the inbox, and callers that read their tickets. The driver is a task of the
//! test's thread, so it runs only while the test awaits.

use std::future::pending;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

use tokio::time::{advance, sleep};

use super::cluster::Cluster;
use super::{HOUR, events, kind, ms, takes};
use crate::{Client, ErrorKind, Event, Lock, Result};

/// Makes the next calls act as if the client had several callers.
pub fn crowd(client: &Client) {
    client.shared().inbox().own_writes = 0;
}

fn poll<F: Future>(future: Pin<&mut F>) -> Poll<F::Output> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}

#[track_caller]
fn at_once<F: IntoFuture>(future: F) -> F::Output {
    let Poll::Ready(output) = poll(pin!(future.into_future())) else { panic!("the call waits") };
    output
}

/// Starts a call, and checks that it is in the inbox.
#[track_caller]
fn post<F: IntoFuture>(client: &Client, call: F) -> Pin<Box<F::IntoFuture>> {
    crowd(client);
    let earlier = client.shared().inbox().inputs.len();
    let mut call = Box::pin(call.into_future());
    assert!(poll(call.as_mut()).is_pending());
    assert_eq!(client.shared().inbox().inputs.len(), earlier + 1);
    call
}

/// Lets time pass while the driver does not run.
fn stall(millis: u64) {
    _ = poll(pin!(advance(ms(millis))));
}

#[tokio::test(start_paused = true)]
async fn release_comes_before_the_next_acquire() {
    for own_writes in [0, 2] {
        let (cluster, client) = Cluster::start().await;
        let lock = client.acquire("door").await.unwrap();
        let release = post(&client, lock.release());
        client.shared().inbox().own_writes = own_writes;
        let _next = client.acquire("door").wait(ms(0)).await.unwrap();
        release.await.unwrap();
        assert_eq!(cluster.ops(), "ARA");
    }
}

#[tokio::test(start_paused = true)]
async fn full_inbox_keeps_the_order() {
    let (cluster, client) = Cluster::start().await;
    crowd(&client);
    let mut calls = Vec::new();
    for _ in 0..600 {
        let mut call = Box::pin(client.acquire("door").into_future());
        assert!(poll(call.as_mut()).is_pending());
        calls.push(call);
    }
    assert!(client.shared().inbox().inputs.len() <= 256);
    for (call, token) in calls.into_iter().zip(1..) {
        let lock = tokio::time::timeout(ms(5000), call).await.unwrap().unwrap();
        assert_eq!(lock.token(), token);
    }
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn dropped_futures_leave_nothing() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("released").lease(HOUR).await.unwrap();
    drop(post(&client, lock.release()));
    drop(post(&client, client.acquire("unsent").lease(HOUR)));
    let unread = post(&client, client.acquire("unread").lease(HOUR));
    sleep(ms(100)).await;
    assert!(cluster.holder("unread").is_some());
    drop(unread);
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn closing_ends_the_acquires_and_sends_the_releases() {
    let (cluster, client) = Cluster::start().await;
    let outstanding = client.acquire("outstanding").lease(HOUR).await.unwrap();
    let lock = client.acquire("released").lease(HOUR).await.unwrap();
    let unread = post(&client, client.acquire("unread").lease(HOUR));
    sleep(ms(100)).await;
    let unsent = post(&client, client.acquire("unsent").lease(HOUR));
    let release = post(&client, lock.release());
    client.close().await;
    assert_eq!(cluster.holder("unread"), None);
    at_once(release).unwrap();
    assert_eq!(kind(at_once(unread)), ErrorKind::Closed);
    assert_eq!(kind(at_once(unsent)), ErrorKind::Closed);
    crowd(&client);
    assert_eq!(kind(at_once(client.acquire("late"))), ErrorKind::Closed);
    drop(outstanding);
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn release_is_judged_by_the_time_of_its_call() {
    let (_cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(HOUR).max_hold(ms(100)).await.unwrap();
    let release = post(&client, lock.release());
    stall(200);
    release.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn wait_counts_from_its_call() {
    let (cluster, client) = Cluster::start().await;
    sleep(ms(900)).await;
    cluster.state().ignored = "A";
    let call = post(&client, client.acquire("door").wait(ms(1000)));
    stall(500);
    assert_eq!(kind(takes(700, call).await), ErrorKind::Unanswered);
}

#[tokio::test(start_paused = true)]
async fn lock_ends_by_the_clock_before_the_driver_writes_that_into_its_ticket() {
    for (lease, max_hold) in [(ms(1000), HOUR), (HOUR, ms(1000))] {
        let (_cluster, client) = Cluster::start().await;
        let request = |key| client.acquire(key).lease(lease).max_hold(max_hold);
        let asked = request("asked").await.unwrap();
        let watched = request("watched").await.unwrap();
        let released = request("released").await.unwrap();
        let lost = watched.lost();
        let unread = post(&client, request("unread"));
        let mut block =
            post(&client, request("block").run(async |_| pending::<Result<()>>().await));
        sleep(ms(10)).await;
        assert!(poll(block.as_mut()).is_pending());

        stall(1000);
        crowd(&client);
        assert!(!asked.is_held());
        assert_eq!(at_once(lost).kind(), ErrorKind::LeaseLost);
        assert_eq!(kind(at_once(released.release())), ErrorKind::LeaseLost);
        assert_eq!(kind(at_once(unread)), ErrorKind::LeaseLost);
        assert_eq!(kind(at_once(block)), ErrorKind::LeaseLost);
    }
}

#[tokio::test(start_paused = true)]
async fn shorter_lease_is_in_the_ticket_before_its_answer() {
    let (_cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(HOUR).await.unwrap();
    let lost = lock.lost();
    assert!(poll(pin!(lock.keep(ms(100)))).is_pending());
    stall(100);
    assert_eq!(at_once(lost).kind(), ErrorKind::LeaseLost);
}

#[tokio::test(start_paused = true)]
async fn grant_that_is_lost_before_its_caller_looks_starts_no_work() {
    let (cluster, client) = Cluster::start().await;
    let work = async |_: &Lock| -> Result<()> { panic!("the work has started") };
    let block = post(&client, client.acquire("door").lease(ms(3000)).run(work));
    sleep(ms(10)).await;
    cluster.state().table.break_lock("door");
    sleep(ms(1100)).await;
    assert_eq!(kind(at_once(block)), ErrorKind::LeaseLost);
}

#[tokio::test(start_paused = true)]
async fn loss_of_any_lock_wakes_its_block() {
    for key in ["a", "b"] {
        let (cluster, client) = Cluster::start().await;
        let request = client.acquire_all(["a", "b"]).lease(ms(3000));
        // In a task of its own, no timer of the test polls the block.
        let block = tokio::spawn(request.run(async |_| pending::<Result<()>>().await));
        sleep(ms(10)).await;
        cluster.state().table.break_lock(key);
        assert_eq!(kind(takes(1000, block).await.unwrap()), ErrorKind::LeaseLost);
    }
}

/// On a Tokio worker, a woken driver would be queued behind work that may block.
#[tokio::test(start_paused = true)]
async fn work_that_awaits_does_not_wake_the_driver() {
    let (_cluster, client, _) = events::start(false).await;
    let work = async |_: &Lock| pending::<Result<()>>().await;
    let mut block = post(&client, client.acquire("door").run(work));
    sleep(ms(10)).await;
    crowd(&client);
    assert!(poll(block.as_mut()).is_pending());
    assert!(client.shared().inbox().driver.is_some());
}

#[tokio::test(start_paused = true)]
async fn hook_hears_of_the_hold_from_the_caller() {
    for (is_broken, later) in [(false, ""), (true, "Loss a#1 0s LeaseLost")] {
        let (cluster, client, heard) = events::start(false).await;
        let lock = post(&client, client.acquire("a")).await.unwrap();
        sleep(ms(2000)).await;
        if is_broken {
            cluster.state().table.break_lock("a");
        }
        let release = post(&client, lock.release());
        assert_eq!(heard(), "Wait a#1 0s, Hold a#1 2s");
        assert_eq!(release.await.is_err(), is_broken);
        cluster.assert_clean(&client).await;
        assert_eq!(heard(), later);
    }
}

#[tokio::test(start_paused = true)]
async fn loss_that_overtakes_a_release_has_no_second_hold() {
    let (cluster, client, heard) = events::start(false).await;
    let lock = client.acquire("a").lease(ms(3000)).await.unwrap();
    assert!(Event::take_hold(&lock, client.now()).is_some());
    cluster.state().table.break_lock("a");
    lock.lost().await;
    assert_eq!(kind(lock.release().await), ErrorKind::LeaseLost);
    assert_eq!(heard(), "Wait a#1 0s, Loss a#1 0s LeaseLost");
}

/// A runtime that ends may drop the driver before the tasks that hold locks.
#[tokio::test(start_paused = true)]
async fn caller_writes_its_release_when_the_driver_is_gone() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(HOUR).await.unwrap();
    let set = client.acquire_all(["a", "b"]).lease(HOUR).await.unwrap();
    client.shared().input(|machine| machine.stop());
    crowd(&client);
    assert_eq!(kind(at_once(lock.release())), ErrorKind::Closed);
    assert_eq!(kind(at_once(set.release())), ErrorKind::Closed);
    assert!(!client.shared().lock().machine.has_output());
    cluster.await_ops("AAARRR").await;
}

#[tokio::test(start_paused = true)]
async fn failed_releases_are_reported_before_their_callers_wake_up() {
    struct Caller(Arc<Mutex<Vec<&'static str>>>);
    impl Wake for Caller {
        fn wake(self: Arc<Self>) {
            self.0.lock().unwrap().push("woken");
        }
    }
    let (cluster, _) = Cluster::start().await;
    let story = Arc::new(Mutex::new(Vec::new()));
    let of_hook = Arc::clone(&story);
    let hook =
        move |event: &Event| of_hook.lock().unwrap().extend(event.error.as_ref().map(|_| "loss"));
    let client = cluster.connect(Client::builder("server:1").on_event(hook)).await;
    let locks = [client.acquire("a").await.unwrap(), client.acquire("b").await.unwrap()];
    let _releases = locks.map(|lock| {
        cluster.state().table.break_lock(lock.key());
        let mut release = post(&client, lock.release());
        let caller = Waker::from(Arc::new(Caller(Arc::clone(&story))));
        assert!(release.as_mut().poll(&mut Context::from_waker(&caller)).is_pending());
        release
    });
    sleep(ms(10)).await;
    assert_eq!(*story.lock().unwrap(), ["loss", "loss", "woken", "woken"]);
}

#[tokio::test(start_paused = true)]
async fn work_under_a_detached_lock_goes_on_until_the_client_has_finished() {
    let (_cluster, client) = Cluster::start().await;
    let outstanding = client.acquire("outstanding").lease(HOUR).await.unwrap();
    let request = client.acquire("door").lease(ms(100));
    let block = tokio::spawn(request.run(async move |lock| {
        sleep(ms(1)).await;
        lock.detach()?;
        client.close().await;
        sleep(ms(500)).await;
        drop(outstanding);
        pending::<Result<()>>().await
    }));
    assert_eq!(kind(takes(500, block).await.unwrap()), ErrorKind::Closed);
}
