//! Servers that die, fall silent or redirect. The conformance suite checks the lines in detail.

use tokio::time::sleep;

use super::cluster::{ADDRESSES, Cluster};
use super::{HOUR, kind, ms, takes};
use crate::{Client, ErrorKind};

#[tokio::test(start_paused = true)]
async fn holder_and_waiter_ride_out_a_failover() {
    let (cluster, client) = Cluster::start().await;
    let holder = client.acquire("door").lease(ms(6000)).await.unwrap();
    let waiter = tokio::spawn(client.acquire("door").into_future());
    sleep(ms(60_000)).await;

    cluster.state().active = None;
    cluster.state().down = vec![1];
    cluster.reset(1);
    sleep(ms(3000)).await;
    cluster.state().active = Some(2);
    sleep(ms(10_000)).await;
    holder.release().await.unwrap();
    assert_eq!(takes(0, waiter).await.unwrap().unwrap().token(), 2);
}

#[tokio::test(start_paused = true)]
async fn silent_server_is_bypassed() {
    let (cluster, client) = Cluster::start().await;
    cluster.pause(1, HOUR);
    cluster.state().active = Some(2);
    assert!(takes(1200, client.acquire("door")).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn silence_is_not_mistaken_for_another_holder() {
    let (cluster, client) = Cluster::start().await;
    cluster.pause(1, ms(1000));
    let error = takes(250, client.acquire("door").wait(ms(50)).if_free()).await.unwrap_err();
    assert_eq!((error.kind(), error.may_have_happened()), (ErrorKind::Unanswered, true));
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn errors_name_each_server() {
    let (cluster, client) = Cluster::start().await;
    cluster.state().active = None;
    cluster.state().down = vec![1];
    cluster.reset(1);
    assert_eq!(
        client.acquire("door").await.unwrap_err().to_string(),
        "acquire \"door\": no server is active (server:1: connection refused; \
         server:2: answered no-active; server:3: answered no-active)"
    );
}

#[tokio::test(start_paused = true)]
async fn only_retry_for_waits_through_a_long_outage() {
    let (cluster, client) = Cluster::start().await;
    cluster.kill_all();
    sleep(ms(10_100)).await;
    assert_eq!(kind(takes(0, client.acquire("door")).await), ErrorKind::NoConnection);

    let patient = takes(0, cluster.connect(Client::builder(ADDRESSES).retry_for(HOUR))).await;
    let waiter = tokio::spawn(patient.acquire("door").into_future());
    sleep(ms(60_000)).await;
    cluster.state().down.clear();
    assert!(waiter.await.unwrap().is_ok());
}

#[tokio::test(start_paused = true)]
async fn reconnects_after_three_seconds() {
    let (cluster, _client) = Cluster::start().await;
    cluster.reset(2);
    sleep(ms(2690)).await;
    assert_eq!(cluster.connections(), 2);
    sleep(ms(620)).await;
    assert_eq!(cluster.connections(), 3);
}

#[tokio::test(start_paused = true)]
async fn unlisted_server_is_dropped_after_it_stops_serving() {
    let (cluster, client) = Cluster::start().await;
    for (active, connections) in [(9, 4), (1, 3)] {
        cluster.state().active = Some(active);
        drop(takes(0, client.acquire("door")).await.unwrap());
        sleep(ms(31_000)).await;
        assert_eq!(cluster.connections(), connections);
    }
}

#[tokio::test(start_paused = true)]
async fn error_explains_a_redirect_that_cannot_be_used() {
    for (active, why) in [
        (7, Some("there is no connection to that address")),
        (1, Some("it is not among the addresses that the client was given")),
        (8, Some("without TLS, the secret is sent only to addresses that the client was given")),
        (9, None),
    ] {
        let (cluster, _) = Cluster::start().await;
        let client = cluster.connect(Client::builder("server:2").only_listed(active == 1)).await;
        cluster.state().down.push(7);
        cluster.state().want_secret.push(8);
        cluster.state().cut_off.push(9);
        cluster.state().active = Some(active);
        let error = client.acquire("door").await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NoActive);
        let rest = why.map_or(";".into(), |why| {
            format!(
                ", but the client can't use that redirect: {why}. If clients can't reach each \
                 node directly, connect them to stiled --listen-forward"
            )
        });
        let reason = format!("server:2: redirects to server:{active}{rest}");
        assert!(error.to_string().contains(&reason), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn release_is_retried_for_five_seconds() {
    let (cluster, client) = Cluster::start().await;
    let door = client.acquire("door").await.unwrap();
    let gate = client.acquire("gate").await.unwrap();
    cluster.kill_all();
    assert_eq!(kind(takes(5000, door.release()).await), ErrorKind::Undelivered);

    drop((gate, client));
    sleep(ms(4500)).await;
    cluster.state().down.clear();
    sleep(ms(400)).await;
    assert_eq!(cluster.holder("gate"), None);
}

#[tokio::test(start_paused = true)]
async fn renewal_and_release_reach_the_majority() {
    let (cluster, _) = Cluster::start().await;
    let five = Client::builder("server:1,server:2,server:3,server:4,server:5");
    for down in [vec![], vec![3, 4, 5]] {
        (cluster.state().active, cluster.state().cut_off) = (Some(1), vec![]);
        cluster.state().down = down;
        let client = cluster.connect(five.clone()).await;
        let door = client.acquire("door").lease(ms(600)).await.unwrap();
        let gate = client.acquire("gate").await.unwrap();
        (cluster.state().active, cluster.state().cut_off) = (Some(5), vec![1, 2]);
        cluster.state().down.clear();
        sleep(ms(1000)).await;
        door.release().await.unwrap();
        gate.release().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn undelivered_release_stays_owed_until_the_lease_ends() {
    for (is_killed, outage, ops) in [(true, 9000, "AR"), (false, 9000, "AR"), (true, 31_000, "A")] {
        let (cluster, client) = Cluster::start().await;
        let lock = client.acquire("door").await.unwrap();
        cluster.state().active = None;
        if is_killed {
            cluster.kill_all();
        }
        assert_eq!(kind(takes(5000, lock.release()).await), ErrorKind::Undelivered);
        sleep(ms(outage - 5000)).await;
        (cluster.state().active, cluster.state().down) = (Some(3), vec![]);
        sleep(ms(3400)).await;
        assert_eq!((cluster.holder("door"), &*cluster.ops()), (None, ops));
        cluster.assert_clean(&client).await;
    }
}

#[tokio::test(start_paused = true)]
async fn held_locks_are_checked_when_a_connection_is_back() {
    let (cluster, _) = Cluster::start().await;
    let client = cluster.connect(Client::builder("server:1")).await;
    let lock = async |key, renew| client.acquire(key).auto_renew(renew).await.unwrap();
    let forgotten = [lock("a", true).await, lock("b", false).await];
    let kept = lock("c", false).await;
    let expires = kept.expires().unwrap();
    cluster.reset(1);
    forgotten.iter().for_each(|lock| cluster.state().table.break_lock(lock.key()));
    sleep(ms(3400)).await;
    assert!(!forgotten[0].is_held() && !forgotten[1].is_held());
    assert!(expires - kept.expires().unwrap() < ms(2) && kept.expires() <= Some(expires));
    assert_eq!((&*cluster.ops(), kept.lease()), ("AAAKWW", ms(30_000)));
    sleep(ms(26_610)).await;
    assert_eq!(cluster.holder("c"), None);
}

#[tokio::test(start_paused = true)]
async fn long_wait_that_ends_without_a_lock_gets_ten_seconds_to_find_a_node() {
    // The loss of the confirming keep adds no time, however long it was unanswered.
    for (answer, lacks, lost_after) in [
        ("A door 7 0", vec![], 100),
        ("A door 7 0", vec![], 4000),
        ("A door 7 0", vec!["keep"], 100),
        ("E A door spent", vec![], 100),
    ] {
        let (cluster, _) = Cluster::start().await;
        cluster.state().lacks = lacks;
        cluster.state().ignored = "AK";
        let client = cluster.connect(Client::builder("server:1")).await;
        let waiter = tokio::spawn(client.acquire("door").into_future());
        sleep(ms(60_000)).await;

        cluster.state().active = None;
        cluster.state().ignored = "K";
        cluster.say(1, answer);
        sleep(ms(lost_after)).await;
        cluster.reset(1);
        sleep(ms(9000 - lost_after)).await;
        assert!(!waiter.is_finished(), "{answer}: {:?}", waiter.await);
        sleep(ms(1500)).await;
        assert!(waiter.is_finished(), "{answer}: the lost keep has added time");
        assert_eq!(kind(waiter.await.unwrap()), ErrorKind::NoActive);
    }
}
