//! `run_if_free` waits for a node, but never for the key (SPEC.md 13.7). These tests
//! run its acquire alone, so that they can look at the guards.

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::cluster::Cluster;
use super::{kind, ms, takes};
use crate::{Client, ErrorKind};

async fn start() -> (Cluster, Client, Client) {
    let (cluster, other) = Cluster::start().await;
    let client = cluster.connect(Client::builder("server:1").retry_for(ms(20_000))).await;
    sleep(ms(10)).await;
    (cluster, client, other)
}

#[tokio::test(start_paused = true)]
async fn grants_whose_answers_an_outage_has_lost_are_handed_out() {
    let (cluster, client, _) = start().await;
    cluster.state().latency = ms(50);
    let outage = async {
        sleep(ms(10)).await;
        assert!(["door", "a", "b"].iter().all(|key| cluster.holder(key).is_some()));
        cluster.kill_all();
        sleep(ms(16_000)).await;
        // So little is left of the leases that keeps must confirm the grants, and those are slow.
        cluster.state().latency = ms(300);
        cluster.state().down.clear();
    };
    let lease = ms(30_000);
    let one = client.acquire("door").lease(lease).awaiting_node().if_free();
    let all = client.acquire_all(["a", "b"]).lease(lease).awaiting_node().if_free();
    let (one, all, ()) = tokio::join!(one, all, outage);
    let (one, all) = (one.unwrap().unwrap(), all.unwrap().unwrap());
    assert!([&one, &all[0], &all[1]].iter().all(|lock| lock.token() <= 3));
    assert_eq!(cluster.ops().replace('A', ""), "KKK");
}

#[tokio::test(start_paused = true)]
async fn busy_key_is_skipped_after_a_failover() {
    let (cluster, client, other) = start().await;
    let _held = other.acquire("door").await.unwrap();
    cluster.state().active = None;
    let failover = async {
        sleep(ms(2000)).await;
        cluster.state().active = Some(2);
    };
    let (lock, ()) = tokio::join!(client.acquire("door").awaiting_node().if_free(), failover);
    assert!(lock.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn outage_that_lasts_ends_the_call() {
    let (cluster, client, _) = start().await;
    cluster.state().ignored = "A";
    assert_eq!(
        kind(takes(23_000, client.acquire("door").awaiting_node().if_free()).await),
        ErrorKind::Unanswered
    );
    cluster.kill_all();
    let began = Instant::now();
    assert_eq!(
        kind(client.acquire("gate").awaiting_node().if_free().await),
        ErrorKind::NoConnection
    );
    assert!((ms(19_000)..=ms(20_000)).contains(&began.elapsed()));
}

#[tokio::test(start_paused = true)]
async fn call_does_not_wait_behind_the_waiting_calls_of_its_client() {
    for max_conns in [None, Some(1)] {
        let (cluster, client) = Cluster::start().await;
        cluster.state().max_conns = max_conns;
        let _held = client.acquire("door").await.unwrap();
        let _waiters: JoinSet<_> = (0..4).map(|_| client.acquire("door").into_future()).collect();
        sleep(ms(100)).await;
        let began = Instant::now();
        assert!(client.acquire("door").awaiting_node().if_free().await.unwrap().is_none());
        assert!(began.elapsed() < ms(250));
    }
}
