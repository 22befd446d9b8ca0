//! Until when the client counts on a lock (SPEC.md 13.10, 13.11 and 13.18).

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::cluster::Cluster;
use super::{HOUR, ms};
use crate::Lock;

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
