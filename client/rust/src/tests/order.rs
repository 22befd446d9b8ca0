//! The order of one client's calls, and more calls than a connection has places.

use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::cluster::{ADDRESSES, Cluster};
use super::{HOUR, kind, ms, takes};
use crate::{Client, ErrorKind, Result};

/// Returns a client whose connections are unequally fast.
async fn start(addresses: &str) -> (Cluster, Client) {
    let (cluster, _) = Cluster::start().await;
    cluster.state().skew = 10;
    let client = cluster.connect(Client::builder(addresses)).await;
    sleep(ms(50)).await;
    (cluster, client)
}

/// Makes `count` calls for a held key, runs `meanwhile`, and checks the order of the grants.
async fn assert_in_order(client: &Client, count: u32, meanwhile: impl Future<Output = ()>) {
    let holder = client.acquire("door").lease(HOUR).await.unwrap();
    let (mut calls, granted) = (JoinSet::new(), Arc::new(Mutex::new(Vec::new())));
    for i in 0..count {
        // The first calls have shorter and longer waits than those before them.
        let wait = if i < 8 { HOUR * (1 + i * 3 % 5) } else { HOUR * 9 };
        let (request, granted) = (client.acquire("door").wait(wait), Arc::clone(&granted));
        calls.spawn(async move { request.await.map(|_| granted.lock().unwrap().push(i)).unwrap() });
    }
    meanwhile.await;
    drop(holder);
    timeout(ms(60_000), calls.join_all()).await.unwrap();
    assert_eq!(*granted.lock().unwrap(), Vec::from_iter(0..count));
}

#[tokio::test(start_paused = true)]
async fn calls_for_one_key_are_granted_in_their_order() {
    for (addresses, count) in [("server:1", 20), (ADDRESSES, 20), ("server:1", 1000)] {
        let (cluster, client) = start(addresses).await;
        assert_in_order(&client, count, sleep(ms(500))).await;
        assert_in_order(&client, 20, async {}).await;
        cluster.assert_clean(&client).await;
    }
}

#[tokio::test(start_paused = true)]
async fn order_holds_without_nonces() {
    let (cluster, _) = start("server:1").await;
    cluster.state().lacks = vec!["resume"];
    let client = cluster.connect(Client::builder("server:1")).await;
    assert_in_order(&client, 1000, sleep(ms(500))).await;
    assert!(!cluster.ops().contains('C'));
}

#[tokio::test(start_paused = true)]
async fn order_holds_after_no_active_and_after_a_restart() {
    for addresses in ["server:1", ADDRESSES] {
        let (cluster, client) = start(addresses).await;
        let outage = async {
            cluster.state().active = None;
            sleep(ms(700)).await;
            cluster.hand_off(1);
            sleep(ms(700)).await;
            cluster.reset(1);
            sleep(ms(700)).await;
        };
        assert_in_order(&client, 20, outage).await;
    }
}

#[tokio::test(start_paused = true)]
async fn short_wait_beside_a_long_one_gets_its_answer_in_time() {
    for addresses in ["server:1", ADDRESSES] {
        let (cluster, client) = start(addresses).await;
        let _holder = client.acquire("door").await.unwrap();
        let _waiter = tokio::spawn(client.acquire("door").into_future());
        sleep(ms(100)).await;
        cluster.state().skew = 0;
        for wait in [0, 0, 0, 500] {
            let error = takes(wait, client.acquire("door").wait(ms(wait))).await.unwrap_err();
            assert_eq!((error.kind(), error.may_have_happened()), (ErrorKind::NotGranted, false));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn try_finds_a_key_free_that_its_client_has_just_dropped() {
    for addresses in ["server:1", ADDRESSES] {
        let (cluster, client) = start(addresses).await;
        for round in 0..100 {
            let lock = client.acquire("door").if_free().await.unwrap().expect("the key is free");
            if round % 10 == 9 {
                cluster.hand_off(1 + round % 3);
            }
            drop(lock);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn nested_locks_complete_under_a_burst() {
    for addresses in ["server:1", ADDRESSES] {
        let (cluster, client) = start(addresses).await;
        let connections = cluster.connections();
        let transfer = |i: u32| {
            let (from, to) = (i % 50, 50 + (i + i / 50) % 50);
            let [from, to] = [from, to].map(|account| client.acquire(format!("account/{account}")));
            async {
                let _from = from.await?;
                to.await.map(drop)
            }
        };
        let transfers = (0..3000).map(transfer).collect::<JoinSet<_>>().join_all();
        timeout(ms(100_000), transfers).await.unwrap().into_iter().for_each(Result::unwrap);
        assert!(cluster.connections() > connections);
        cluster.assert_clean(&client).await;
        sleep(ms(4100)).await;
        assert_eq!(cluster.connections(), connections);
    }
}

#[tokio::test(start_paused = true)]
async fn call_that_gets_no_further_connection_says_why() {
    let (cluster, client) = Cluster::start().await;
    cluster.state().max_conns = Some(1);
    let _holder = client.acquire("door").await.unwrap();
    let _waiters: JoinSet<_> = (0..900).map(|_| client.acquire("door").into_future()).collect();
    sleep(ms(100)).await;
    let error = timeout(ms(11_000), client.acquire("gate")).await.unwrap().unwrap_err();
    assert_eq!((error.kind(), error.may_have_happened()), (ErrorKind::NoConnection, false));
    assert!(error.to_string().contains("server:1: the server answered limit"), "{error}");

    let patient = tokio::spawn(client.acquire("gate").into_future());
    sleep(ms(5000)).await;
    cluster.state().max_conns = None;
    timeout(ms(600), patient).await.unwrap().unwrap().map(drop).unwrap();
}

#[tokio::test(start_paused = true)]
async fn call_beyond_the_limit_fails_at_once() {
    let (cluster, _) = Cluster::start().await;
    cluster.state().lookup = HOUR;
    let client = cluster.connect(Client::builder(ADDRESSES)).await;
    let mut calls: Vec<_> = (0..100_000).map(|_| client.acquire("door").into_future()).collect();
    for call in &mut calls {
        assert!(
            std::pin::Pin::new(call).poll(&mut Context::from_waker(Waker::noop())).is_pending()
        );
    }
    assert_eq!(kind(takes(0, client.acquire("gate")).await), ErrorKind::TooManyCalls);
    calls.pop();
    assert_eq!(kind(client.acquire("gate").wait(ms(1)).await), ErrorKind::Unanswered);
}
