//! Blocks that don't wait for their release, and several keys in one round trip.

use tokio::task::JoinSet;
use tokio::time::sleep;

use super::cluster::{ADDRESSES, Cluster};
use super::{HOUR, kind, ms, takes};
use crate::{Client, ErrorKind, Lock, Locks, Result};

/// Returns a client with the option, and a round trip of 100 ms.
async fn start() -> (Cluster, Client) {
    let (cluster, _) = Cluster::start().await;
    let client = cluster.connect(Client::builder(ADDRESSES).fast_release(true)).await;
    // The client learns which server is active.
    for _ in 0..3 {
        client.acquire("warm").await.unwrap().release().await.unwrap();
    }
    cluster.state().latency = ms(100);
    cluster.state().requests.clear();
    (cluster, client)
}

async fn nothing(_: &Lock) -> Result<()> {
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn block_takes_one_round_trip_and_a_release_two() {
    let (cluster, client) = start().await;
    for _ in 0..3 {
        takes(100, client.acquire("door").wait(ms(0)).run(nothing)).await.unwrap();
        takes(100, client.acquire_all(["a", "b"]).wait(ms(0)).run(async |l| nothing(&l[0]).await))
            .await
            .unwrap();
    }
    takes(100, client.acquire("door").await.unwrap().release()).await.unwrap();
    takes(100, client.acquire_all(["a", "b"]).await.unwrap().release()).await.unwrap();
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn block_waits_after_all_when_the_lock_is_in_doubt() {
    let (cluster, client) = start().await;
    takes(200, client.acquire("door").lease(ms(1050)).run(nothing)).await.unwrap();
    let broken = async |disturb: &dyn Fn()| {
        let work = async |_: &Lock| {
            disturb();
            sleep(ms(10)).await;
            cluster.state().table.break_lock("door");
            Ok(())
        };
        client.acquire("door").run(work).await
    };
    takes(110, broken(&|| {})).await.unwrap();
    assert_eq!(kind(takes(210, broken(&|| cluster.reset(3))).await), ErrorKind::LeaseLost);

    let redirected = client.acquire("door").run(async |_| {
        cluster.hand_off(2);
        client.holder("gate").await?;
        cluster.state().table.break_lock("door");
        Ok(())
    });
    assert_eq!(kind(redirected.await), ErrorKind::LeaseLost);
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn block_waits_while_the_socket_is_full() {
    let (_cluster, client) = start().await;
    // The line is longer than the buffer of the simulated socket.
    takes(200, client.acquire("k".repeat(200)).run(nothing)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn release_of_a_block_is_sent_again() {
    let (cluster, client) = start().await;
    let work = async |lock: &Lock| {
        cluster.kill_all();
        nothing(lock).await
    };
    client.acquire("door").lease(HOUR).run(work).await.unwrap();
    sleep(ms(20_000)).await;
    assert!(cluster.holder("door").is_some());
    cluster.state().down.clear();
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn acquire_waits_for_the_release_on_a_full_connection() {
    let (cluster, client) = Cluster::start().await;
    let (door, _gate) = (client.acquire("door").await, client.acquire("gate").await);
    let _waiters: JoinSet<_> = (0..900).map(|_| client.acquire("gate").into_future()).collect();
    sleep(ms(500)).await;
    cluster.state().requests.clear();
    drop(door);
    let _door = takes(0, client.acquire("door").wait(ms(0))).await.unwrap();
    assert_eq!(cluster.ops(), "RA");
}

fn keys(locks: &Locks) -> String {
    locks.iter().map(Lock::key).collect()
}

#[tokio::test(start_paused = true)]
async fn later_keys_are_given_back_before_the_wait() {
    let (cluster, client) = start().await;
    let held = client.acquire("b").await.unwrap();
    let all = tokio::spawn(client.acquire_all(["d", "c", "b", "a"]).into_future());
    sleep(ms(500)).await;
    let holders = ["a", "c", "d"].map(|key| cluster.holder(key).is_some());
    assert_eq!(holders, [true, false, false]);
    assert_eq!(cluster.ops().replace('C', "R"), "AAAAARRA");
    drop(held);
    assert_eq!(keys(&takes(300, all).await.unwrap().unwrap()), "abcd");
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn tries_that_no_server_decides_are_asked_again() {
    for fault in 0..4 {
        let (cluster, client) = start().await;
        let all = tokio::spawn(client.acquire_all(["a", "b", "c"]).lease(HOUR).into_future());
        match fault {
            0 => cluster.hand_off(2),
            1 => cluster.pause(1, ms(5000)),
            // An answer that is slow is no fault.
            2 => cluster.state().latency = ms(700),
            _ => {
                sleep(ms(50)).await;
                cluster.reset(1);
            }
        }
        let locks = all.await.unwrap().unwrap();
        assert!(fault != 2 || cluster.ops() == "AAA", "{}", cluster.ops());
        sleep(ms(6000)).await;
        assert_eq!(keys(&locks), "abc");
        assert!(locks.iter().all(|lock| cluster.holder(lock.key()) == Some(lock.token())));
        drop(locks);
        cluster.assert_clean(&client).await;
    }
}

#[tokio::test(start_paused = true)]
async fn keys_go_one_by_one_without_nonces() {
    let (cluster, _) = start().await;
    cluster.state().lacks = vec!["resume"];
    let client = cluster.connect(Client::builder("server:1")).await;
    assert_eq!(keys(&takes(300, client.acquire_all(["a", "b", "c"])).await.unwrap()), "abc");
}

#[tokio::test(start_paused = true)]
async fn first_key_keeps_its_place_before_a_later_call() {
    let (cluster, client) = start().await;
    let other = cluster.connect(Client::builder("server:1")).await;
    let held = other.acquire("a").await.unwrap();
    let all = tokio::spawn(client.acquire_all(["a", "b"]).into_future());
    let later = tokio::spawn(client.acquire("a").into_future());
    sleep(ms(500)).await;
    assert_eq!(cluster.holder("b"), None);
    drop(held);
    drop(takes(200, all).await.unwrap().unwrap());
    drop(takes(100, later).await.unwrap().unwrap());
    cluster.assert_clean(&client).await;
}
