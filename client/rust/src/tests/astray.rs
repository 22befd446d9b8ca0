//! Addresses that lead to another node (SPEC.md 13.9). Server 1 is active.

use std::time::Duration;

use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

use super::cluster::{ADDRESSES, Cluster, Firewall};
use super::lifelines::{answer, read};
use super::{kind, ms};
use crate::{Client, ErrorKind};

/// Returns a client whose addresses have led to these other servers.
async fn misled(addresses: &str, leads_to: &[(u16, u16)]) -> (Cluster, Client) {
    let (cluster, _) = Cluster::start().await;
    cluster.state().leads_to.extend(leads_to.iter().copied());
    cluster.state().dialled.clear();
    let client = cluster.connect(Client::builder(addresses)).await;
    (cluster, client)
}

fn dials_of_first(cluster: &Cluster) -> usize {
    cluster.state().dialled.iter().filter(|&&port| port == 1).count()
}

#[tokio::test(start_paused = true)]
async fn first_try_after_a_stale_lookup_succeeds() {
    for addresses in [ADDRESSES, "server:1", "server:3"] {
        let (cluster, client) = misled(addresses, &[(1, 2)]).await;
        assert!(client.acquire("door").if_free().await.is_err());
        cluster.state().leads_to.clear();
        sleep(ms(10_000)).await;
        assert!(client.acquire("door").if_free().await.unwrap().is_some(), "{addresses}");
    }
}

#[tokio::test(start_paused = true)]
async fn stale_lookup_leads_to_a_node_without_a_majority() {
    let (cluster, client) = misled(ADDRESSES, &[(1, 2)]).await;
    cluster.state().cut_off = vec![2];
    sleep(ms(10)).await;
    cluster.state().leads_to.clear();
    assert!(timeout(ms(3300), client.acquire("door")).await.unwrap().is_ok());
}

#[tokio::test(start_paused = true)]
async fn holder_recovers_from_a_stale_lookup() {
    let (cluster, client) = Cluster::start().await;
    let holder = client.acquire("door").lease(ms(12_000)).await.unwrap();
    cluster.state().leads_to.insert(1, 2);
    cluster.reset(1);
    sleep(ms(5000)).await;
    cluster.state().leads_to.clear();
    sleep(ms(60_000)).await;
    holder.release().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn connection_stays_while_any_serves() {
    let (cluster, client) = misled(ADDRESSES, &[(1, 2), (2, 1)]).await;
    for _ in 0..6 {
        sleep(ms(5000)).await;
        client.acquire("door").await.unwrap().release().await.unwrap();
    }
    assert_eq!(dials_of_first(&cluster), 1);
}

#[tokio::test(start_paused = true)]
async fn connection_stays_if_another_leads_to_the_named_node() {
    let (cluster, client) = misled(ADDRESSES, &[(1, 2), (2, 1)]).await;
    cluster.state().cut_off = vec![1]; // As for a moment in a handoff.
    assert_eq!(kind(client.acquire("door").await), ErrorKind::NoActive);
    assert_eq!(dials_of_first(&cluster), 1);
}

#[tokio::test(start_paused = true)]
async fn wrong_ip_address_is_not_preferred() {
    let (cluster, client) = misled("server:1", &[(1, 2)]).await;
    sleep(ms(10)).await;
    cluster.state().leads_to.clear();
    cluster.state().also_leads_to = Some(2);
    assert!(timeout(ms(3300), client.acquire("door")).await.unwrap().is_ok());
}

#[tokio::test(start_paused = true)]
async fn connection_to_the_right_node_stays_in_an_outage() {
    let (cluster, client) = misled(ADDRESSES, &[]).await;
    cluster.state().cut_off = vec![1];
    assert_eq!(kind(client.acquire("door").await), ErrorKind::NoActive);
    assert_eq!(dials_of_first(&cluster), 1);
}

#[tokio::test(start_paused = true)]
async fn name_that_stays_wrong_is_dialled_every_three_seconds() {
    let (cluster, client) = misled(ADDRESSES, &[(1, 2)]).await;
    let error = client.acquire("door").await.unwrap_err();
    assert_eq!((error.kind(), error.may_have_happened()), (ErrorKind::NoActive, false));
    assert!(error.to_string().contains("server:1: redirects to server:1"), "{error}");
    assert_eq!(dials_of_first(&cluster), 4);
}

#[tokio::test]
async fn lifeline_follows_its_name_to_another_ip_address() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (cluster, _) = Cluster::start().await;
    let other = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addresses = format!("{address},{}", other.local_addr().unwrap());
    let builder = Client::builder(addresses).name("test");
    let client = cluster.connect(builder.free_after_exit(Duration::ZERO)).await;
    let _probe = answer(&listener, "direct").await;
    let (mut lifeline, _) = answer(&listener, "direct").await;

    // No server serves, so that the call dials the address that is down at once.
    cluster.state().active = None;
    cluster.state().leads_to.insert(address.port(), 2);
    cluster.reset(address.port());
    let _call = tokio::spawn(client.acquire("door").into_future());
    assert_eq!(read(&mut lifeline).await.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
    answer(&listener, "direct").await;
}

/// The port of an address in front of the servers.
const FRONT: u16 = 9;

/// Each has a connect timeout in milliseconds.
const FIREWALLS: [(Firewall, u64); 4] = [
    (Firewall::RefusesHello, 1000),
    (Firewall::RefusesDial, 1000),
    (Firewall::DropsDial, 1000),
    (Firewall::DropsDial, 5000),
];

async fn behind_front(firewall: Firewall, connect_timeout: u64) -> (Cluster, Client) {
    let (cluster, _) = Cluster::start().await;
    sleep(ms(10)).await;
    cluster.state().firewall = Some(firewall);
    cluster.state().leads_to.insert(FRONT, 1);
    cluster.state().dialled.clear();
    let builder = Client::builder(format!("front:{FRONT}")).connect_timeout(ms(connect_timeout));
    let client = cluster.connect(builder).await;
    sleep(ms(10)).await;
    (cluster, client)
}

/// The front address follows the role, but open connections stay where they are.
fn hand_off_with_front(cluster: &Cluster, server: u16) {
    cluster.state().leads_to.insert(FRONT, server);
    cluster.hand_off(server);
}

fn dials_of_front(cluster: &Cluster) -> usize {
    cluster.state().dialled.iter().filter(|&&port| port == FRONT).count()
}

#[tokio::test(start_paused = true)]
async fn holder_follows_a_front_address() {
    for (firewall, connect_timeout) in FIREWALLS {
        let (cluster, client) = behind_front(firewall, connect_timeout).await;
        let holder = client.acquire("door").await.unwrap();
        for server in [2, 1] {
            hand_off_with_front(&cluster, server);
            sleep(ms(60_000)).await;
            assert!(holder.is_held(), "{firewall:?} for {connect_timeout} ms, at server {server}");
        }
        holder.release().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn waiter_and_release_follow_a_front_address() {
    for (firewall, connect_timeout) in FIREWALLS {
        let (cluster, client) = behind_front(firewall, connect_timeout).await;
        let holder = client.acquire("door").lease(ms(60_000)).await.unwrap();
        let waiter = tokio::spawn(client.acquire("door").into_future());
        sleep(ms(5000)).await;
        hand_off_with_front(&cluster, 2);
        sleep(ms(5000)).await;
        holder.release().await.unwrap();
        let lock = timeout(ms(1000), waiter).await.unwrap().unwrap().unwrap();
        hand_off_with_front(&cluster, 1);
        timeout(ms(1000), lock.release()).await.unwrap().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn front_address_that_picks_any_node_is_dialled_every_three_seconds() {
    let (cluster, client) = behind_front(Firewall::RefusesDial, 1000).await;
    cluster.hand_off(2);
    cluster.state().leads_to.insert(FRONT, 3);
    let waiter = tokio::spawn(client.acquire("door").into_future());
    sleep(ms(8000)).await;
    assert_eq!(dials_of_front(&cluster), 2 * 3);
    cluster.state().leads_to.insert(FRONT, 2);
    assert!(waiter.await.unwrap().is_ok());
    assert_eq!(dials_of_front(&cluster), 2 * 4);
}

#[tokio::test(start_paused = true)]
async fn own_addresses_are_not_reset_in_a_failover() {
    let (cluster, client) = misled(ADDRESSES, &[]).await;
    sleep(ms(5000)).await;
    cluster.state().down = vec![1];
    cluster.reset(1);
    cluster.state().dialled.clear();
    let waiter = tokio::spawn(client.acquire("door").into_future());
    sleep(ms(4000)).await;
    cluster.hand_off(2);
    assert!(waiter.await.unwrap().is_ok());
    assert!(cluster.state().dialled.iter().all(|&port| port == 1));
}

#[tokio::test(start_paused = true)]
async fn steady_calls_cause_no_dials_after_a_failback() {
    let (cluster, client) = misled("front:8,front:9", &[(8, 1), (9, 2)]).await;
    sleep(ms(5000)).await;
    cluster.state().firewall = Some(Firewall::RefusesDial);
    let call_steadily = async || {
        for _ in 0..4 {
            client.acquire("door").await.unwrap().release().await.unwrap();
        }
    };
    for server in [2, 1] {
        cluster.hand_off(server);
        call_steadily().await;
    }
    // The client forgets the addresses from the redirects.
    sleep(ms(40_000)).await;
    cluster.state().dialled.clear();
    call_steadily().await;
    assert_eq!(cluster.state().dialled.len(), 0);
}
