//! The release of a lock by its key and token.

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};

use tokio::time::{sleep, timeout};

use super::cluster::{ADDRESSES, Cluster};
use super::{HOUR, events, kind, ms, takes};
use crate::{Client, Error, ErrorKind, EventKind, Lock, Result};

#[track_caller]
fn assert_released_by_token(error: Error) {
    assert_eq!(error.kind(), ErrorKind::LeaseLost);
    assert!(error.to_string().ends_with("lost: it was released by its key and token"), "{error}");
}

async fn forever(_: &Lock) -> Result<()> {
    pending().await
}

#[tokio::test(start_paused = true)]
async fn foreign_lock_takes_one_request_and_its_holder_hears_at_the_renewal() {
    let (cluster, client) = Cluster::start().await;
    let other = cluster.connect(Client::builder(ADDRESSES)).await;
    let lock = other.acquire("door").lease(ms(3000)).await.unwrap();
    client.release("door", 1).await.unwrap();
    assert_eq!((cluster.holder("door"), &*cluster.ops(), lock.is_held()), (None, "AR", true));
    let error = client.release("door", 1).await.unwrap_err();
    assert_eq!((error.kind(), error.may_have_happened()), (ErrorKind::LeaseLost, false));
    takes(1000, lock.lost()).await;
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn bad_input_sends_nothing_and_a_wrong_key_or_token_ends_no_lock() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").await.unwrap();
    for (key, token) in [("door", 0), ("", 1), ("door 1\nR door", 1), (&"k".repeat(256), 1)] {
        assert_eq!(kind(client.release(key, token).await), ErrorKind::InvalidInput);
    }
    assert_eq!(cluster.ops(), "A");
    for (key, token) in [("gate", 1), ("door", u64::MAX)] {
        assert_eq!(kind(client.release(key, token).await), ErrorKind::LeaseLost);
    }
    assert!(lock.is_held());
}

#[tokio::test(start_paused = true)]
async fn own_lock_is_lost_and_released_once() {
    let (cluster, client, heard) = events::start(false).await;
    let lock = client.acquire("door").lease(ms(3000)).await.unwrap();
    client.release("door", 1).await.unwrap();
    assert_eq!(heard(), "Wait door#1 0s, Loss door#1 0s LeaseLost, Hold door#1 0s");
    assert_released_by_token(lock.lost().await);
    sleep(ms(5000)).await;
    assert_eq!(kind(client.release("door", 1).await), ErrorKind::LeaseLost);
    assert_released_by_token(lock.release().await.unwrap_err());
    cluster.assert_clean(&client).await;
    assert_eq!((&*cluster.ops(), &*heard()), ("ARR", ""));
}

#[tokio::test(start_paused = true)]
async fn holder_and_hook_are_told_before_the_release_is_sent() {
    #[derive(Default)]
    struct Witness {
        client: Mutex<Option<Client>>,
        /// Who was told, and whether the release was on its way by then.
        told: Mutex<Vec<(&'static str, bool)>>,
    }
    impl Witness {
        fn note(&self, who: &'static str) {
            let client = self.client.lock().unwrap().clone().unwrap();
            let has_output = client.shared().lock().machine.has_output();
            self.told.lock().unwrap().push((who, has_output));
        }
    }
    impl Wake for Witness {
        fn wake(self: Arc<Self>) {
            self.note("holder");
        }
    }
    let (cluster, _) = Cluster::start().await;
    let witness = Arc::new(Witness::default());
    let of_hook = Arc::clone(&witness);
    let builder = Client::builder(ADDRESSES).on_event(move |event| {
        if event.kind == EventKind::Loss {
            of_hook.note("hook");
        }
    });
    let client = cluster.connect(builder).await;
    *witness.client.lock().unwrap() = Some(client.clone());
    let lock = client.acquire("door").await.unwrap();
    let (mut lost, waker) = (Box::pin(lock.lost()), Waker::from(Arc::clone(&witness)));
    assert!(lost.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
    // Requests now stay in the machine until the driver runs.
    client.shared().inbox().own_writes = 0;
    let mut release = Box::pin(client.release("door", 1));
    assert!(release.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    witness.note("caller");
    assert_eq!(
        *witness.told.lock().unwrap(),
        [("holder", false), ("hook", false), ("caller", true)]
    );
    release.await.unwrap();
    witness.client.lock().unwrap().take();
}

#[tokio::test(start_paused = true)]
async fn every_kind_of_block_ends_with_the_loss() {
    for fast_release in [false, true] {
        let (cluster, client, _) = events::start(fast_release).await;
        let release = async |key| {
            sleep(ms(100)).await;
            client.release(key, cluster.holder(key).unwrap()).await.unwrap();
        };
        let (block, ()) = tokio::join!(client.acquire("door").run(forever), release("door"));
        assert_released_by_token(block.unwrap_err());
        let set = client.acquire_all(["a", "b"]).run(async |locks| forever(&locks[0]).await);
        assert_released_by_token(tokio::join!(set, release("b")).0.unwrap_err());
        let job = client.acquire("job").run_once(ms(60_000), forever);
        assert_released_by_token(tokio::join!(job, release("job")).0.unwrap_err());
        let inside = async |lock: &Lock| client.release(lock.key(), lock.token()).await;
        assert_released_by_token(client.acquire("door").run(inside).await.unwrap_err());
        cluster.assert_clean(&client).await;
        assert_eq!(cluster.ops().matches('R').count(), 5);
        cluster.state().requests.clear();

        let lead = tokio::spawn(client.acquire("leader").lead(forever));
        release("leader").await;
        cluster.await_ops("ARA").await;
        lead.abort();
    }
}

#[tokio::test(start_paused = true)]
async fn resumed_lock_is_released_in_three_steps_and_a_detached_lock_in_one() {
    let (cluster, client) = Cluster::start().await;
    client.acquire("door").await.unwrap().detach().unwrap();
    let resumed = client.acquire("door").resume(1).await.unwrap();
    client.release("door", 1).await.unwrap();
    assert_released_by_token(resumed.release().await.unwrap_err());
    cluster.assert_clean(&client).await;
    let steps = ["F door#resumed-1 2 60 =released", "R door 1", "R door#resumed-1 2"];
    assert_eq!(cluster.state().requests[3..], steps);

    let detached = client.acquire("door").await.unwrap();
    detached.detach().unwrap();
    client.release("door", 3).await.unwrap();
    detached.release().await.unwrap();
    assert_eq!(cluster.state().requests[7..], ["R door 3"]);
}

#[tokio::test(start_paused = true)]
async fn release_of_a_claim_loses_the_resumed_lock() {
    let (cluster, client) = Cluster::start().await;
    client.acquire("door").await.unwrap().detach().unwrap();
    let resumed = client.acquire("door").resume(1).await.unwrap();
    client.release("door#resumed-1", 2).await.unwrap();
    assert_released_by_token(resumed.release().await.unwrap_err());
    client.release("door", 1).await.unwrap();
    cluster.assert_clean(&client).await;
}

/// Only the holder's count can tell that an earlier copy has ended the lock (SPEC.md 13.12).
#[tokio::test(start_paused = true)]
async fn release_is_repeated_across_a_failover() {
    for is_own in [true, false] {
        let (cluster, client) = Cluster::start().await;
        let locks = client.acquire_all(["a", "b"]).await.unwrap();
        if !is_own {
            locks.iter().for_each(|lock| drop(lock.detach()));
        }
        cluster.hand_off(2);
        client.release("a", 1).await.unwrap();
        cluster.state().latency = ms(20);
        let failover = async {
            cluster.await_ops("AARR").await;
            cluster.hand_off(3);
            cluster.reset(2);
        };
        let (released, ()) = tokio::join!(client.release("b", 2), failover);
        let error = released.err().map(|error| (error.kind(), error.may_have_happened()));
        assert_eq!(error, (!is_own).then_some((ErrorKind::LeaseLost, true)));
        drop(locks);
        cluster.assert_clean(&client).await;
    }
}

#[tokio::test(start_paused = true)]
async fn undelivered_release_of_an_own_lock_is_owed() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(HOUR).await.unwrap();
    cluster.state().active = None;
    assert_eq!(kind(takes(5000, client.release("door", 1)).await), ErrorKind::Undelivered);
    assert_eq!(kind(takes(5000, client.release("gate", 7)).await), ErrorKind::Undelivered);
    drop(lock);
    cluster.hand_off(2);
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn dropped_future_releases_only_after_its_first_poll() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(HOUR).await.unwrap();
    drop(client.release("door", 1));
    assert!(lock.is_held());
    cluster.state().declined_releases = 4;
    timeout(ms(0), client.release("door", 1)).await.unwrap_err();
    assert!(client.acquire("door").if_free().await.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn closed_client_releases_only_its_own_locks() {
    let (cluster, client) = Cluster::start().await;
    client.acquire("gate").await.unwrap().detach().unwrap();
    let _lock = client.acquire("door").lease(HOUR).await.unwrap();
    client.close().await;
    let error = client.release("gate", 1).await.unwrap_err();
    assert_eq!((error.kind(), error.may_have_happened()), (ErrorKind::Closed, false));
    client.release("door", 2).await.unwrap();
    // No lock is outstanding any more, although the guard lives.
    sleep(ms(100)).await;
    assert_eq!((&*cluster.ops(), cluster.holder("door")), ("AAR", None));
    assert!(!client.shared().lock().machine.can_release());
}

/// A hook that hangs never lets the caller go on to its second step.
#[tokio::test(start_paused = true)]
async fn release_waits_briefly_for_its_caller_and_outlasts_a_close() {
    let (cluster, client) = Cluster::start().await;
    let _lock = client.acquire("door").lease(HOUR).await.unwrap();
    let call = client.shared().call(|m, call| m.release_by_token(call, &"door".into(), 1));
    takes(200, client.close()).await;
    call.await.unwrap();
    assert_eq!(cluster.holder("door"), None);
}
