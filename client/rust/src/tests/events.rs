//! What the hook hears.

use std::sync::{Arc, Mutex};

use tokio::time::{sleep, timeout};

use super::cluster::{ADDRESSES, Cluster};
use super::ms;
use crate::{Client, Event, Lock, Result};

/// Returns a client, and a function that takes its events, with durations in whole seconds.
pub async fn start(fast_release: bool) -> (Cluster, Client, impl Fn() -> String) {
    let (cluster, _) = Cluster::start().await;
    let heard = Arc::new(Mutex::new(Vec::new()));
    let events = Arc::clone(&heard);
    let hook = move |Event { kind, key, token, duration, error, address }: &Event| {
        let subject = key.as_deref().or(address.as_deref()).unwrap();
        let result = error.as_ref().map(|error| format!(" {:?}", error.kind())).unwrap_or_default();
        let token = token.map(|token| format!("#{token}")).unwrap_or_default();
        let seconds = duration.as_secs_f64();
        events.lock().unwrap().push(format!("{kind:?} {subject}{token} {seconds:.0}s{result}"));
    };
    let builder = Client::builder(ADDRESSES).fast_release(fast_release).on_event(hook);
    let client = cluster.connect(builder).await;
    (cluster, client, move || heard.lock().unwrap().split_off(0).join(", "))
}

async fn second(_: &Lock) -> Result<()> {
    sleep(ms(1000)).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn each_call_has_one_wait_and_each_lock_one_hold() {
    let (_cluster, client, heard) = start(false).await;
    let lock = client.acquire("a").await.unwrap();
    client.acquire("a").wait(ms(2000)).await.unwrap_err();
    timeout(ms(1000), client.acquire("a")).await.unwrap_err();
    client.holder("a").await.unwrap();
    drop(lock);
    assert_eq!(heard(), "Wait a#1 0s, Wait a 2s NotGranted, Wait a 1s Cancelled, Hold a#1 3s");

    let (_cluster, client, heard) = start(false).await;
    client.acquire("a").run(second).await.unwrap();
    client.acquire("b").run_once(ms(5000), second).await.unwrap();
    let (key, token) = client.acquire("c").await.unwrap().detach().unwrap();
    assert_eq!(
        heard(),
        "Wait a#1 0s, Hold a#1 1s, Wait b#2 0s, Hold b#2 1s, Wait c#3 0s, Hold c#3 0s"
    );
    let lock = client.acquire(key).resume(token).await.unwrap();
    client.close().await;
    drop(lock);
    assert_eq!(heard(), "Wait c#3 0s, Hold c#3 0s");
}

#[tokio::test(start_paused = true)]
async fn keys_that_a_set_gives_back_are_not_reported() {
    let (_cluster, client, heard) = start(false).await;
    let all = || client.acquire_all(["a", "b", "c"]);
    let other = client.acquire("b").await.unwrap();
    all().wait(ms(1000)).await.unwrap_err();
    timeout(ms(1000), all()).await.unwrap_err();
    other.release().await.unwrap();
    assert_eq!(heard(), "Wait b#1 0s, Wait b 1s NotGranted, Wait b 1s Cancelled, Hold b#1 2s");
    let locks = all().await.unwrap();
    let each = |kind| locks.iter().map(move |l| format!("{kind} {}#{} 0s", l.key(), l.token()));
    let expected: Vec<_> = each("Wait").chain(each("Hold")).collect();
    drop(locks);
    assert_eq!(heard(), expected.join(", "));
}

#[tokio::test(start_paused = true)]
async fn loss_comes_before_the_hold_unless_the_release_reveals_it() {
    for fast_release in [false, true] {
        let (cluster, client, heard) = start(fast_release).await;
        let lock = client.acquire("a").lease(ms(3000)).await.unwrap();
        cluster.state().table.break_lock("a");
        lock.lost().await;
        lock.release().await.unwrap_err();
        assert_eq!(heard(), "Wait a#1 0s, Loss a#1 0s LeaseLost, Hold a#1 1s");

        let run = client.acquire("a").run(async |_| {
            cluster.state().table.break_lock("a");
            Result::<()>::Ok(())
        });
        assert_eq!(run.await.is_ok(), fast_release);
        cluster.assert_clean(&client).await;
        assert_eq!(heard(), "Wait a#2 0s, Hold a#2 0s, Loss a#2 0s LeaseLost");
    }
}

#[tokio::test(start_paused = true)]
async fn reconnect_tells_the_length_of_the_outage() {
    let (cluster, _client, heard) = start(false).await;
    sleep(ms(100)).await;
    cluster.reset(2);
    sleep(ms(4000)).await;
    assert_eq!(heard(), "Reconnect server:2 3s");
}

#[tokio::test(start_paused = true)]
async fn hook_may_panic_and_use_the_client() {
    let (cluster, _) = Cluster::start().await;
    let held = Arc::new(Mutex::new(None::<Lock>));
    let seen = Arc::clone(&held);
    let hook = move |_: &Event| {
        let is_held = seen.lock().unwrap().as_ref().map(Lock::is_held);
        panic!("on purpose: {is_held:?}");
    };
    let client = cluster.connect(Client::builder(ADDRESSES).on_event(hook)).await;
    let gate = client.acquire("gate").await.unwrap();
    *held.lock().unwrap() = Some(gate);
    let lock = client.acquire("door").lease(ms(3000)).await.unwrap();
    cluster.state().table.break_lock("door");
    lock.lost().await;
    client.acquire("door").run(second).await.unwrap();
    let gate = held.lock().unwrap().take();
    drop((gate, lock));
    cluster.assert_clean(&client).await;
}
