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
    let error = takes(200, client.acquire("door").if_free()).await.unwrap_err();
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
async fn only_retry_for_waits_for_unreachable_servers() {
    let (cluster, client) = Cluster::start().await;
    cluster.kill_all();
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
