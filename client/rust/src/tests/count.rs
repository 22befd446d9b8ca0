//! Until when the client counts on a lock (SPEC.md 13.10, 13.11 and 13.18).

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::cluster::Cluster;
use super::{HOUR, ms};
use crate::{Client, Lock};

/// Allows for a few trips over the network.
#[track_caller]
fn assert_left(lock: &Lock, millis: u64) {
    let left: Duration = lock.expires().unwrap() - Instant::now().into_std();
    assert!(left <= ms(millis) && left + ms(30) >= ms(millis), "{left:?}, not {millis} ms");
}

#[tokio::test(start_paused = true)]
async fn count_is_99_percent_of_the_lease() {
    let (_cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(ms(100_000)).await.unwrap();
    assert_left(&lock, 99_000);
    assert_eq!(lock.lease(), ms(100_000));
    lock.keep(ms(200_000)).await.unwrap();
    assert_left(&lock, 198_000);
    lock.detach().unwrap();
    let resumed = client.acquire("door").lease(ms(50_000)).resume(1).await.unwrap();
    assert_left(&resumed, 49_500);
}

#[tokio::test(start_paused = true)]
async fn shorter_keep_lowers_the_count_when_it_is_sent() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(HOUR).await.unwrap();
    cluster.pause(1, HOUR);
    tokio::spawn(lock.keep(ms(10_000)));
    sleep(ms(1)).await;
    assert_left(&lock, 9900);
}

#[tokio::test(start_paused = true)]
async fn late_answer_to_an_earlier_keep_changes_nothing() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").await.unwrap();
    // Server 1 reads the long keep, but its answer is held up until the short keep is done.
    cluster.state().latency = ms(2000);
    let long = tokio::spawn(lock.keep(HOUR));
    sleep(ms(1)).await;
    cluster.state().latency = ms(1);
    cluster.hand_off(2);
    long.await.unwrap().unwrap();
    lock.keep(ms(9000)).await.unwrap();
    sleep(ms(2000)).await;
    assert_left(&lock, 6910);
    sleep(ms(1100)).await;
    assert_eq!(cluster.state().requests[3..], ["K door 1 9", "K door 1 9"]);
}

#[tokio::test(start_paused = true)]
async fn good_answer_after_the_loss_releases_nothing() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(ms(500)).auto_renew(false).await.unwrap();
    cluster.state().latency = ms(800);
    lock.keep(HOUR).await.unwrap_err();
    sleep(ms(5000)).await;
    assert!(!lock.is_held());
    assert_eq!(cluster.ops(), "AK");
}

#[tokio::test(start_paused = true)]
async fn renewal_of_the_default_lease_names_its_length() {
    let (cluster, client) = Cluster::start().await;
    let _lock = client.acquire("door").await.unwrap();
    sleep(ms(10_100)).await;
    assert_eq!(cluster.state().requests[1..], ["K door 1 30"]);
}

#[tokio::test(start_paused = true)]
async fn lost_confirming_keep_caps_later_counts() {
    let (cluster, client) = Cluster::start().await;
    cluster.state().latency = ms(600);
    let acquire = tokio::spawn(client.acquire("door").lease(ms(1000)).into_future());
    cluster.await_ops("AK").await;
    cluster.state().latency = ms(1);
    cluster.reset(1);
    let lock = acquire.await.unwrap().unwrap();
    assert_eq!(lock.token(), 1);
    lock.keep(HOUR).await.unwrap();
    assert_left(&lock, 990);
}

#[tokio::test(start_paused = true)]
async fn lost_keep_of_resume_caps_later_counts() {
    let (cluster, client) = Cluster::start().await;
    client.acquire("door").await.unwrap().detach().unwrap();
    cluster.state().latency = ms(10);
    let resume = tokio::spawn(client.acquire("door").resume(1));
    cluster.await_ops("AAK").await;
    cluster.state().latency = ms(1);
    cluster.reset(1);
    let lock = resume.await.unwrap().unwrap();
    lock.keep(HOUR).await.unwrap();
    assert_left(&lock, 29_700);
}

#[tokio::test(start_paused = true)]
async fn nonce_of_a_released_grant_is_not_asked_with_again() {
    let (cluster, client) = Cluster::start().await;
    cluster.state().ignored = "AKRP";
    tokio::spawn(client.acquire("door").lease(ms(9000)).into_future());
    cluster.await_ops("A").await;
    sleep(ms(1100)).await;
    cluster.await_ops("AA").await;
    cluster.say(2, "A door 1 0");
    cluster.await_ops("AAK").await;
    cluster.say(1, "A door 2 9");
    cluster.await_ops("AAKR").await;
    cluster.reset(2);
    sleep(ms(10)).await;
    let requests = &cluster.state().requests;
    let acquires: Vec<_> = requests.iter().filter(|line| line.starts_with('A')).collect();
    assert_eq!(requests[3], "R door 2");
    assert!(acquires[0] == acquires[1] && acquires[1] != acquires[2], "{acquires:?}");
}

/// Returns a lock with the token 2 that is not renewed, and whose client has a single address.
async fn lock_to_check() -> (Cluster, Client, Lock) {
    let (cluster, other) = Cluster::start().await;
    other.acquire("gate").await.unwrap().detach().unwrap();
    other.close().await;
    let client = cluster.connect(Client::builder("server:1")).await;
    let lock = client.acquire("door").lease(ms(100_000)).auto_renew(false).await.unwrap();
    cluster.state().requests.clear();
    (cluster, client, lock)
}

#[tokio::test(start_paused = true)]
async fn check_asks_for_the_holder_and_never_raises_the_count() {
    for (answer, left) in [
        ("W door 2 3600 1", None),
        ("W door 1 5 2", None),
        ("W door 2 10 1", Some(9900)),
        ("W door 1 3600 1", Some(0)),
        ("W door 3 3600 2", Some(0)),
        ("E W door not-held", Some(0)),
    ] {
        let (cluster, _client, lock) = lock_to_check().await;
        let before = lock.expires();
        cluster.state().ignored = "W";
        cluster.reset(1);
        cluster.await_ops("W").await;
        cluster.say(1, answer);
        sleep(ms(5)).await;
        match left {
            None => assert_eq!(lock.expires(), before, "{answer}"),
            Some(0) => assert!(!lock.is_held(), "{answer}"),
            Some(millis) => assert_left(&lock, millis),
        }
        assert_eq!(cluster.state().requests, ["W door"]);
    }
}

#[tokio::test(start_paused = true)]
async fn unanswered_check_caps_nothing() {
    let (cluster, _client, lock) = lock_to_check().await;
    cluster.state().ignored = "W";
    cluster.reset(1);
    cluster.await_ops("W").await;
    cluster.state().ignored = "";
    cluster.reset(1);
    lock.keep(HOUR).await.unwrap();
    assert_left(&lock, 3_564_000);
}

#[tokio::test(start_paused = true)]
async fn check_is_a_keep_where_the_server_lacks_values() {
    for is_listed in [false, true] {
        let (cluster, _client, lock) = lock_to_check().await;
        let before = lock.expires();
        cluster.state().ignored = "W";
        cluster.state().lacks = if is_listed { vec![] } else { vec!["value"] };
        cluster.reset(1);
        if is_listed {
            cluster.await_ops("W").await;
            cluster.say(1, "E W door unknown-op");
        }
        cluster.await_ops(if is_listed { "WK" } else { "K" }).await;
        sleep(ms(10)).await;
        assert!(lock.is_held() && lock.expires() < before);
    }
}

#[tokio::test(start_paused = true)]
async fn check_does_not_disturb_a_watch() {
    let (cluster, client, lock) = lock_to_check().await;
    let mut watch = client.watch("door");
    watch.next().await.unwrap();
    let change = tokio::spawn(async move { watch.next().await });
    sleep(ms(10)).await;
    cluster.reset(1);
    sleep(ms(5000)).await;
    assert!(lock.is_held() && !change.is_finished());
    assert_eq!(cluster.state().requests.iter().filter(|line| *line == "W door").count(), 2);
    lock.release().await.unwrap();
    assert!(change.await.unwrap().unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn either_connection_of_a_single_address_brings_the_check() {
    // The second connection is down since before the grant. The times let each come back first.
    for held_for in (100..3200).step_by(500) {
        let (cluster, other) = Cluster::start().await;
        other.close().await;
        sleep(ms(10)).await;
        cluster.state().max_conns = Some(1);
        let client = cluster.connect(Client::builder("server:1")).await;
        let lock = client.acquire("door").auto_renew(false).await.unwrap();
        sleep(ms(held_for)).await;
        cluster.reset(1);
        cluster.state().table.break_lock("door");
        sleep(ms(4000)).await;
        assert!(!lock.is_held(), "{held_for}");
    }
}
