//! A waiter that loses its connections again and again, as behind one address (SPEC.md 13.7).

use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::cluster::Cluster;
use super::{HOUR, kind, ms, takes};
use crate::{Client, ErrorKind, Lock, Result};

/// Returns a holder, and a call that has waited behind the holder for a minute.
async fn waiting() -> (Cluster, Lock, JoinHandle<Result<Lock>>) {
    let (cluster, other) = Cluster::start().await;
    let holder = other.acquire("door").lease(HOUR).await.unwrap();
    let client = cluster.connect(Client::builder("server:1")).await;
    let waiter = tokio::spawn(client.acquire("door").into_future());
    sleep(ms(60_000)).await;
    (cluster, holder, waiter)
}

#[tokio::test(start_paused = true)]
async fn waiter_outlasts_six_losses() {
    for gap in [20, 1000] {
        let (cluster, holder, waiter) = waiting().await;
        for _ in 0..6 {
            cluster.reset(1);
            sleep(ms(gap)).await;
        }
        sleep(ms(300)).await;
        holder.release().await.unwrap();
        assert_eq!(takes(0, waiter).await.unwrap().unwrap().token(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn waiter_pauses_and_ends_if_each_request_is_dropped() {
    for after in [300, 0] {
        let (cluster, _holder, waiter) = waiting().await;
        let requests = || cluster.ops().matches('A').count();
        let (start, mut dropped) = (Instant::now(), requests());
        cluster.reset(1);
        while !waiter.is_finished() {
            let time = start.elapsed();
            assert!(time <= ms(10_600) && dropped <= 100, "{after}: {dropped} drops in {time:?}");
            if requests() > dropped {
                sleep(ms(after)).await;
                dropped = requests();
                cluster.reset(1);
            }
            sleep(ms(1)).await;
        }
        assert!(start.elapsed() >= ms(9700), "{after}: ended after {:?}", start.elapsed());
        assert_eq!(kind(waiter.await.unwrap()), ErrorKind::NoConnection);
    }
}

#[tokio::test(start_paused = true)]
async fn waiter_ends_after_ten_seconds_if_the_address_refuses() {
    let (cluster, _holder, waiter) = waiting().await;
    cluster.kill_all();
    sleep(ms(9700)).await;
    assert!(!waiter.is_finished());
    sleep(ms(320)).await;
    assert_eq!(kind(takes(0, waiter).await.unwrap()), ErrorKind::NoConnection);
}

#[tokio::test(start_paused = true)]
async fn timeout_after_a_lost_request_cancels_the_nonce_unless_it_is_a_try() {
    for (wait, ops) in [(1000, "AC"), (0, "A")] {
        let (cluster, client) = Cluster::start().await;
        cluster.state().latency = ms(10);
        let acquire = tokio::spawn(client.acquire("door").wait(ms(wait)).into_future());
        cluster.await_ops("A").await;
        cluster.state().times_out = true;
        cluster.reset(1);
        let error = acquire.await.unwrap().unwrap_err();
        assert_eq!((error.kind(), error.may_have_happened()), (ErrorKind::NotGranted, wait > 0));
        sleep(ms(1000)).await;
        assert_eq!(cluster.ops(), ops);
    }
}
