//! Ten times the callers or locks cost about ten times the work (SPEC.md 13.16 and 13.34).

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;

use super::cluster::Cluster;
use super::warnings::warnings;
use super::{HOUR, ms};
use crate::{Client, Lock};

fn steps(client: &Client) -> u64 {
    client.shared().lock().machine.steps.get()
}

/// Acquires few enough locks at a time that all come over one connection.
async fn hold(client: &Client, count: u64, lease: Duration) -> Vec<Lock> {
    let acquire = |i| client.acquire(format!("key/{i}")).lease(lease).into_future();
    let mut locks = Vec::new();
    for first in (0..count).step_by(600) {
        let calls: JoinSet<_> = (first..count.min(first + 600)).map(acquire).collect();
        locks.extend(calls.join_all().await);
    }
    locks.into_iter().map(Result::unwrap).collect()
}

#[tokio::test(start_paused = true)]
async fn release_after_the_close_does_not_look_at_every_lock() {
    let (cluster, client) = Cluster::start().await;
    let locks = hold(&client, 300, HOUR).await;
    client.close().await;
    let before = steps(&client);
    for lock in locks {
        lock.release().await.unwrap_err();
    }
    let steps = steps(&client) - before;
    assert!(steps < 300 * 30, "{steps}");
    sleep(ms(100)).await;
    assert_eq!(cluster.connections(), 0);
}

#[tokio::test(start_paused = true)]
async fn watcher_of_a_lock_does_not_look_at_every_other_watcher() {
    let (_cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").await.unwrap();
    let watchers: JoinSet<_> = (0..300).map(|_| lock.lost()).collect();
    let steps = steps(&client);
    assert!(steps < 300 * 10, "{steps}");
    drop(lock);
    assert_eq!(watchers.join_all().await.len(), 300);
}

#[tokio::test(start_paused = true)]
async fn requests_wait_for_a_full_connection_without_a_timer() {
    let (cluster, client) = Cluster::start().await;
    let mut locks = hold(&client, 1200, HOUR).await;
    // The keeps fill the connection, and are never answered. The releases find it full too.
    cluster.state().ignored = "K";
    let _keeps: JoinSet<_> = locks.iter().map(|lock| lock.keep(HOUR)).collect();
    sleep(ms(10)).await;
    locks.truncate(1100);
    sleep(ms(10)).await;
    let (before, sent) = (steps(&client), cluster.ops().matches('K').count() as u64);
    assert_eq!(sent, 1000);
    // Only a request that was sent looks after its connection, every 200 ms.
    sleep(ms(900)).await;
    let steps = steps(&client) - before;
    assert!(steps <= 4 * sent, "{steps} steps for {sent} requests");

    // The end of the connections wakes those that wait.
    cluster.state().ignored = "";
    cluster.reset(1);
    drop(locks);
    sleep(ms(6000)).await;
    assert!(cluster.state().table.is_empty());
}

#[tokio::test(start_paused = true)]
async fn one_cause_gives_ten_warnings_and_a_count() {
    let (cluster, client) = Cluster::start().await;
    let _locks = hold(&client, 25, ms(3000)).await;
    warnings();
    cluster.kill_all();
    sleep(ms(12_000)).await;
    assert_eq!(warnings().len(), 10);
    sleep(ms(2000)).await;
    let count = "15 similar warnings were left out: lock: lost: the lease was not renewed in time";
    assert_eq!(warnings(), [count]);
}

#[tokio::test(start_paused = true)]
async fn closing_logs_the_count() {
    let (_cluster, client) = Cluster::start().await;
    let _locks = hold(&client, 25, HOUR).await;
    warnings();
    client.close().await;
    assert_eq!(warnings()[10..], ["15 similar warnings were left out: lock: the client is closed"]);
}
