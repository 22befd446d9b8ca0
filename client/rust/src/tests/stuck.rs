//! Who is in the way, and the limit on a hold (SPEC.md 13.27 and 13.28).

use std::future::pending;

use tokio::time::{Instant, sleep};

use super::cluster::{ADDRESSES, Cluster};
use super::warnings::warnings;
use super::{HOUR, kind, ms, takes};
use crate::machine::wire::Nonce;
use crate::{Client, ErrorKind, Lock, Outcome, Result};

const TEXT: &str = "held by ann for 10 s, 3 waiting";

async fn telling_of_holders() -> (Cluster, Client) {
    let (cluster, client) = Cluster::start().await;
    cluster.state().holding = " held=10.75 waiting=3 by=ann";
    warnings();
    (cluster, client)
}

async fn limited_to(millis: u64) -> (Cluster, Client) {
    let (cluster, _) = Cluster::start().await;
    let client = cluster.connect(Client::builder(ADDRESSES).max_hold(ms(millis))).await;
    warnings();
    (cluster, client)
}

async fn forever(_: &Lock) -> Result<()> {
    pending().await
}

#[tokio::test(start_paused = true)]
async fn timeout_and_holder_tell_who_is_in_the_way() {
    let (_cluster, client) = telling_of_holders().await;
    let _lock = client.acquire("door").await.unwrap();
    let expected = (Some("ann"), Some(ms(10_750)), Some(3));
    for error in [
        client.acquire("door").wait(ms(50)).await.unwrap_err(),
        client.acquire_all(["arch", "door"]).wait(ms(50)).await.unwrap_err(),
    ] {
        assert_eq!((error.by(), error.held_for(), error.waiting()), expected);
        assert_eq!(error.to_string(), format!("acquire \"door\": {TEXT}: not granted within 50ms"));
    }
    let holder = client.holder("door").await.unwrap().unwrap();
    assert_eq!((holder.by(), holder.held_for(), holder.waiting()), expected);
    assert_eq!(holder, crate::Holder { holding: None, ..holder.clone() });
}

#[tokio::test(start_paused = true)]
async fn long_wait_warns_once_for_each_key() {
    for remark in ["", "; the holder is this process"] {
        let (cluster, client) = telling_of_holders().await;
        let other = cluster.connect(Client::builder(ADDRESSES)).await;
        let holder = if remark.is_empty() { &other } else { &client };
        let _locks = holder.acquire_all(["door", "chair"]).await.unwrap();
        tokio::spawn(client.acquire("chair").lead(forever));
        tokio::spawn(client.acquire("door").into_future());
        tokio::spawn(client.acquire("door").into_future());
        sleep(ms(9900)).await;
        assert_eq!(warnings(), [""; 0]);
        sleep(ms(400)).await;
        assert_eq!(warnings(), [format!("acquire \"door\": still waiting: {TEXT}{remark}")]);
        sleep(ms(60_000)).await;
        assert_eq!(warnings(), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn holder_with_the_same_default_name_may_be_another_process() {
    let (cluster, client) = telling_of_holders().await;
    let name = client.shared().lock().machine.name().to_owned();
    cluster.state().holding = format!(" held=10 by={name}").leak();
    let other = cluster.connect(Client::builder(ADDRESSES)).await;
    let _lock = other.acquire("door").await.unwrap();
    tokio::spawn(client.acquire("door").into_future());
    sleep(ms(11_000)).await;
    let holder = format!("held by {name} for 10 s; the holder has the name of this process");
    assert_eq!(warnings(), [format!("acquire \"door\": still waiting: {holder}")]);
}

#[tokio::test(start_paused = true)]
async fn long_waits_ask_at_most_ten_questions() {
    let (cluster, client) = telling_of_holders().await;
    let locks = client.acquire_all((0..15).map(|key| key.to_string())).await.unwrap();
    for lock in locks.iter() {
        tokio::spawn(client.acquire(lock.key()).into_future());
    }
    sleep(ms(11_000)).await;
    assert_eq!((cluster.ops().matches('W').count(), warnings().len()), (10, 10));
}

#[tokio::test(start_paused = true)]
async fn max_hold_ends_the_renewal_and_leaves_the_release_to_the_user() {
    let (cluster, client) = limited_to(15_000).await;
    let lock = client.acquire("door").lease(ms(30_000)).await.unwrap();
    let reason = takes(15_000, lock.lost()).await.to_string();
    assert!(reason.contains("max_hold of 15s"), "{reason}");
    sleep(ms(20_000)).await;
    assert_eq!((cluster.ops(), warnings()), ("AK".into(), vec![reason]));
    assert_eq!(kind(lock.release().await), ErrorKind::LeaseLost);
    sleep(ms(50)).await;
    assert_eq!(cluster.holder("door"), None);
}

#[tokio::test(start_paused = true)]
async fn own_max_hold_wins_and_counts_from_the_resumption() {
    let (_cluster, client) = limited_to(1000).await;
    takes(5000, client.acquire_all(["a", "b"]).max_hold(ms(5000)).await.unwrap().lost()).await;
    let (key, token) = client.acquire("door").await.unwrap().detach().unwrap();
    sleep(ms(3000)).await;
    takes(5000, client.acquire(key).max_hold(ms(5000)).resume(token).await.unwrap().lost()).await;
    assert_eq!(kind(client.acquire("door").max_hold(ms(0)).await), ErrorKind::InvalidInput);
}

#[tokio::test(start_paused = true)]
async fn default_max_hold_spares_leaders_and_records() {
    let (cluster, client) = limited_to(1000).await;
    tokio::spawn(client.acquire("chair").lead(forever));
    let job = async |_: &Lock| {
        cluster.pause(1, ms(1100));
        Result::<()>::Ok(())
    };
    assert!(matches!(client.acquire("job").run_once(HOUR, job).await, Ok(Outcome::Ran(()))));
    sleep(ms(60_000)).await;
    assert_eq!(warnings(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn soft_break_is_followed_only_by_the_users_release() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(ms(30_000)).await.unwrap();
    cluster.state().refusal = Some("not-held");
    takes(10_000, lock.lost()).await;
    cluster.state().refusal = None;
    sleep(ms(5000)).await;
    assert_eq!(cluster.holder("door"), Some(lock.token()));
    drop(lock);
    sleep(ms(50)).await;
    assert_eq!(cluster.holder("door"), None);
}

#[tokio::test(start_paused = true)]
async fn limit_of_an_account_is_reported_in_time_after_few_keeps() {
    for (is_leader, lost_after) in [(false, 60_000), (true, 49_867)] {
        let (cluster, client) = Cluster::start().await;
        let mut request = client.acquire("door").lease(ms(30_000));
        request.options.leader = is_leader;
        let lock = request.await.unwrap();
        cluster.state().table.keeps_until = Some(Instant::now() + ms(60_000));
        takes(lost_after, lock.lost()).await;
        assert!(cluster.ops().len() <= 17, "{}", cluster.ops());
    }
}

#[test]
fn a_tied_nonce_has_room_for_every_counter() {
    let [tie, last] = [0, u64::MAX].map(|counter| Nonce::new(true, &[7; 16], counter));
    assert!(last.as_bytes().starts_with(tie.as_bytes()));
    assert_eq!(last.as_bytes().len(), 32);
}
