//! The claim of a resumed lock (SPEC.md 13.22).

use tokio::time::{advance, sleep, timeout};

use super::cluster::{ADDRESSES, Cluster};
use super::warnings::warnings;
use super::{HOUR, kind, ms, takes};
use crate::{Client, ErrorKind};

const CLAIM: &str = "door#resumed-1";

/// Returns a cluster in which `door` is detached with the token 1, and two clients.
async fn start() -> (Cluster, Client, Client) {
    let (cluster, first) = Cluster::start().await;
    let second = cluster.connect(Client::builder(ADDRESSES)).await;
    first.acquire("door").lease(HOUR).await.unwrap().detach().unwrap();
    cluster.state().requests.clear();
    warnings();
    (cluster, first, second)
}

/// Returns the ops of the requests for one key.
fn ops_of(cluster: &Cluster, key: &str) -> String {
    let requests = &cluster.state().requests;
    let of_key = requests.iter().filter(|line| line.split(' ').nth(1) == Some(key));
    of_key.map(|line| &line[..1]).collect()
}

#[tokio::test(start_paused = true)]
async fn second_resume_fails_and_sends_nothing_for_the_lock() {
    let (cluster, first, second) = start().await;
    let lock = first.acquire("door").lease(HOUR).resume(1).await.unwrap();
    for client in [&first, &second] {
        let error = takes(1000, client.acquire("door").resume(1)).await.unwrap_err();
        assert!(error.is_already_resumed() && error.kind() == ErrorKind::LeaseLost, "{error}");
        assert!(error.to_string().starts_with("resume \"door\": already resumed"), "{error}");
    }
    assert_eq!((lock.token(), &*ops_of(&cluster, "door")), (1, "K"));
    lock.release().await.unwrap();
    let error = takes(0, second.acquire("door").resume(1)).await.unwrap_err();
    assert!(!error.is_already_resumed() && error.kind() == ErrorKind::LeaseLost, "{error}");
    cluster.assert_clean(&first).await;
    cluster.assert_clean(&second).await;
}

#[tokio::test(start_paused = true)]
async fn claim_is_renewed_and_gets_the_lease_of_its_lock() {
    let (cluster, first, _) = start().await;
    let lock = first.acquire("door").lease(ms(3000)).resume(1).await.unwrap();
    sleep(ms(10_000)).await;
    assert!(lock.is_held() && cluster.holder(CLAIM).is_some());
    lock.keep(ms(60_000)).await.unwrap();
    assert!(lock.expires().unwrap() > tokio::time::Instant::now().into_std() + ms(59_370));
    cluster.kill_all();
    sleep(ms(59_000)).await;
    assert!(lock.is_held() && cluster.holder(CLAIM).is_some());
}

#[tokio::test(start_paused = true)]
async fn lock_ends_with_the_earlier_lease_of_its_claim() {
    let (cluster, first, _) = start().await;
    cluster.state().latency = ms(200);
    let lock = first.acquire("door").lease(ms(3000)).resume(1).await.unwrap();
    cluster.kill_all();
    let left = lock.expires().unwrap() - tokio::time::Instant::now().into_std();
    assert!(left <= ms(2600), "{left:?}");
    takes(left.as_millis() as u64, lock.lost()).await;
    assert!(!lock.is_held() && cluster.holder("door").is_some());
}

#[tokio::test(start_paused = true)]
async fn claim_is_released_only_after_the_release_of_the_lock_is_answered() {
    let (cluster, first, _) = start().await;
    let lock = first.acquire("door").resume(1).await.unwrap();
    cluster.state().declined_releases = 8;
    drop(lock);
    sleep(ms(300)).await;
    assert!(cluster.holder("door").is_some() && cluster.holder(CLAIM).is_some());
    first.close().await;
    let steps = ["F door#resumed-1 2 60 =released", "R door 1", "R door#resumed-1 2"];
    assert_eq!(cluster.state().requests[2..], steps);
}

#[tokio::test(start_paused = true)]
async fn unanswered_release_ends_with_the_claim() {
    let (cluster, first, second) = start().await;
    let lock = first.acquire("door").lease(ms(2000)).resume(1).await.unwrap();
    cluster.replay("K door 1 3600");
    cluster.state().declined_releases = u32::MAX;
    assert_eq!(kind(takes(2000, lock.release()).await), ErrorKind::Undelivered);
    cluster.state().declined_releases = 0;
    let error = second.acquire("door").lease(HOUR).resume(1).await.unwrap_err();
    assert!(error.is_already_resumed(), "{error}");
    sleep(ms(1100)).await;
    let _lock = second.acquire("door").lease(HOUR).resume(1).await.unwrap();
    sleep(ms(10_000)).await;
    assert_eq!((cluster.holder("door"), &*ops_of(&cluster, CLAIM)), (Some(1), "AFAA"));
}

#[tokio::test(start_paused = true)]
async fn detach_and_close_pass_the_lock_on_at_once() {
    let (cluster, first, second) = start().await;
    let detached = first.acquire("door").resume(1).await.unwrap();
    detached.detach().unwrap();
    let closed = takes(0, second.acquire("door").resume(1)).await.unwrap();
    assert!(timeout(ms(60_000), detached.lost()).await.is_err());
    tokio::join!(second.close(), async { drop((detached, closed)) });
    assert_eq!((cluster.holder("door"), cluster.holder(CLAIM)), (Some(1), None));
    drop(takes(0, first.acquire("door").resume(1)).await.unwrap());
    cluster.assert_clean(&first).await;
}

#[tokio::test(start_paused = true)]
async fn lost_claim_loses_the_lock_and_nothing_more_is_sent_for_it() {
    let (cluster, first, second) = start().await;
    let lock = first.acquire("door").lease(ms(3000)).resume(1).await.unwrap();
    cluster.state().table.break_lock(CLAIM);
    let other = second.acquire("door").lease(HOUR).resume(1).await.unwrap();
    assert_eq!(takes(1000, lock.lost()).await.kind(), ErrorKind::LeaseLost);
    assert_eq!(warnings(), ["lock \"door\": lost: the server has ended it"]);
    sleep(ms(100)).await;
    cluster.state().requests.clear();
    assert_eq!(kind(lock.release().await), ErrorKind::LeaseLost);
    sleep(ms(10_000)).await;
    assert_eq!((cluster.holder("door"), &*cluster.ops()), (Some(1), ""));
    drop(other);
    cluster.assert_clean(&first).await;
}

#[tokio::test(start_paused = true)]
async fn claim_of_a_lost_lock_is_left_to_its_lease() {
    let (cluster, first, _) = start().await;
    let lock = first.acquire("door").lease(ms(3000)).auto_renew(false).resume(1).await.unwrap();
    takes(2970, lock.lost()).await;
    assert!(cluster.holder(CLAIM).is_some());
    sleep(ms(3100)).await;
    assert_eq!(cluster.holder(CLAIM), None);
    assert!(warnings().is_empty());
    drop(lock);
    cluster.assert_clean(&first).await;
}

#[tokio::test(start_paused = true)]
async fn resume_asks_for_five_seconds_or_for_its_retry_for() {
    let (cluster, first, _) = start().await;
    let patient = cluster.connect(Client::builder(ADDRESSES).retry_for(ms(60_000))).await;
    cluster.state().active = None;
    let waiting = tokio::spawn(patient.acquire("door").resume(1));
    assert_eq!(kind(takes(5000, first.acquire("door").resume(1)).await), ErrorKind::Unanswered);
    sleep(ms(30_000)).await;
    cluster.hand_off(2);
    drop(waiting.await.unwrap().unwrap());
    cluster.assert_clean(&patient).await;
}

#[tokio::test(start_paused = true)]
async fn resume_sends_no_keep_after_a_stall_beyond_its_claim() {
    let (cluster, _, _) = start().await;
    let first = cluster.connect(Client::builder("server:1")).await;
    cluster.state().latency = ms(20);
    let resume = tokio::spawn(first.acquire("door").lease(ms(3000)).resume(1));
    while cluster.holder(CLAIM).is_none() {
        sleep(ms(1)).await;
    }
    cluster.state().active = None;
    sleep(ms(500)).await;
    cluster.state().active = Some(1);
    advance(ms(3000)).await;
    assert_eq!(kind(resume.await.unwrap()), ErrorKind::LeaseLost);
    sleep(ms(1000)).await;
    assert_eq!(ops_of(&cluster, "door"), "");
    cluster.state().table.break_lock("door");
    cluster.assert_clean(&first).await;
}

#[tokio::test(start_paused = true)]
async fn resume_that_is_dropped_or_loses_its_claim_leaves_no_claim_behind() {
    for (lease, millis) in (0..60).step_by(5).map(|millis| (HOUR, millis)).chain([(ms(30), 900)]) {
        let (cluster, first, _) = start().await;
        cluster.state().latency = ms(20);
        _ = timeout(ms(millis), first.acquire("door").lease(lease).resume(1)).await;
        sleep(ms(1000)).await;
        if cluster.holder("door").is_some() {
            cluster.state().table.break_lock("door");
        }
        cluster.assert_clean(&first).await;
    }
}

#[tokio::test(start_paused = true)]
async fn release_sends_nothing_for_the_lock_if_the_claim_is_not_held() {
    let (cluster, first, _) = start().await;
    let lock = first.acquire("door").resume(1).await.unwrap();
    cluster.state().table.break_lock(CLAIM);
    assert_eq!(kind(takes(0, lock.release()).await), ErrorKind::LeaseLost);
    sleep(ms(10_000)).await;
    assert_eq!(cluster.ops(), "AKF");
}

#[tokio::test(start_paused = true)]
async fn copies_of_the_record_are_no_copies_of_the_release() {
    let (cluster, first, _) = start().await;
    let lock = first.acquire("door").resume(1).await.unwrap();
    cluster.state().table.break_lock("door");
    cluster.state().latency = ms(10);
    let release = tokio::spawn(lock.release());
    cluster.await_ops("AKF").await;
    cluster.reset(1);
    assert_eq!(kind(release.await.unwrap()), ErrorKind::LeaseLost);
    cluster.await_ops("AKFFRR").await;
}

#[tokio::test(start_paused = true)]
async fn record_of_the_claim_is_owed_like_a_release() {
    let (cluster, first, _) = start().await;
    let lock = first.acquire("door").resume(1).await.unwrap();
    cluster.state().active = None;
    assert_eq!(kind(takes(5000, lock.release()).await), ErrorKind::Undelivered);
    cluster.hand_off(2);
    cluster.await_ops("AKFRR").await;
    cluster.assert_clean(&first).await;
}

#[tokio::test(start_paused = true)]
async fn release_leaves_the_record_out_where_the_server_lacks_values() {
    let (cluster, _, _) = start().await;
    cluster.state().lacks = vec!["value"];
    let client = cluster.connect(Client::builder(ADDRESSES)).await;
    client.acquire("door").resume(1).await.unwrap().release().await.unwrap();
    cluster.await_ops("AKRR").await;
}

#[tokio::test(start_paused = true)]
async fn dropped_resumed_lock_does_not_refuse_the_next_try() {
    let (_cluster, first, _) = start().await;
    drop(first.acquire("door").resume(1).await.unwrap());
    assert!(takes(0, first.acquire("door").if_free()).await.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn resume_of_the_own_lock_ends_its_first_guard_before_the_keep() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(HOUR).await.unwrap();
    cluster.state().latency = ms(100);
    let first_guard = async {
        let loss = lock.lost().await;
        assert_eq!(ops_of(&cluster, "door"), "A");
        loss
    };
    let resume = client.acquire("door").lease(ms(1000)).resume(1);
    let (loss, resumed) = tokio::join!(first_guard, resume);
    assert_eq!(loss.to_string(), "lock \"door\": lost: another call has resumed it");
    assert_eq!(lock.release().await.unwrap_err().kind(), ErrorKind::LeaseLost);
    sleep(ms(5000)).await;
    assert_eq!((resumed.unwrap().is_held(), cluster.holder("door")), (true, Some(1)));
}

#[tokio::test(start_paused = true)]
async fn lock_that_the_client_has_lost_can_be_resumed() {
    let (_cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").max_hold(ms(100)).await.unwrap();
    lock.lost().await;
    assert!(client.acquire("door").resume(1).await.unwrap().is_held());
}

#[tokio::test(start_paused = true)]
async fn release_of_a_lost_lock_spares_the_resumed_one() {
    let (cluster, client) = Cluster::start().await;
    let lost = client.acquire("door").max_hold(ms(100)).await.unwrap();
    lost.lost().await;
    let resumed = client.acquire("door").resume(1).await.unwrap();
    assert_eq!(kind(lost.release().await), ErrorKind::LeaseLost);
    sleep(ms(1000)).await;
    assert_eq!((resumed.is_held(), cluster.holder("door")), (true, Some(1)));
}

/// The producer detaches while the worker's keep is on its way, or after its answer.
#[tokio::test(start_paused = true)]
async fn own_lock_can_be_detached_after_its_resume() {
    for delay in [0, 1000] {
        let (cluster, client) = Cluster::start().await;
        let lock = client.acquire("door").lease(HOUR).await.unwrap();
        cluster.state().latency = ms(100);
        let producer = async {
            lock.lost().await;
            sleep(ms(delay)).await;
            lock.detach()
        };
        let (detached, resumed) = tokio::join!(producer, client.acquire("door").resume(1));
        assert_eq!(detached.unwrap(), ("door".into(), 1));
        lock.release().await.unwrap();
        sleep(ms(1000)).await;
        assert_eq!((resumed.unwrap().is_held(), &*ops_of(&cluster, "door")), (true, "AK"));
    }
}

#[tokio::test(start_paused = true)]
async fn resumed_lock_is_known_after_its_first_grant_is_forgotten() {
    let (cluster, first, _) = start().await;
    let _lock = first.acquire("door").lease(HOUR).resume(1).await.unwrap();
    for _ in 0..1100 {
        drop(first.acquire("gate").await.unwrap());
    }
    cluster.state().table.break_lock(CLAIM);
    assert!(first.acquire("door").resume(1).await.unwrap_err().is_already_resumed());
    assert_eq!(ops_of(&cluster, "door"), "K");
}

/// The grant reaches the client before the claim, or between the claim and the keep's answer.
#[tokio::test(start_paused = true)]
async fn grant_that_arrives_during_a_resume_never_outlasts_its_lease() {
    for delay in [50, 150] {
        let (cluster, _) = Cluster::start().await;
        let client = cluster.connect(Client::builder("server:1")).await;
        let first = client.acquire("door").lease(HOUR).await.unwrap();
        let waiter = tokio::spawn(client.acquire("door").lease(HOUR).into_future());
        sleep(ms(10)).await;
        cluster.state().requests.remove(0);
        cluster.state().latency = ms(100);
        let resume = client.acquire("door").lease(ms(1000)).resume(3);
        let grant = async {
            sleep(ms(1)).await;
            cluster.state().latency = ms(delay);
            cluster.state().table.break_lock("door");
        };
        let (resumed, ()) = tokio::join!(resume, grant);
        let lock = waiter.await.unwrap().unwrap();
        assert_eq!((lock.token(), lock.is_held(), resumed.is_ok()), (3, false, true));
        assert_eq!(ops_of(&cluster, "door"), "AK");
        drop(first);
    }
}
