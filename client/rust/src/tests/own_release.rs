//! Releases that nobody waits for, when the active role moves (SPEC.md 13.24).

use tokio::time::sleep;

use super::cluster::{ADDRESSES, Cluster};
use super::warnings::warnings;
use super::{Dice, HOUR, kind, ms, takes};
use crate::{Client, ErrorKind, Lock, Outcome, Result};

async fn start(fast_release: bool) -> (Cluster, Client) {
    let (cluster, _) = Cluster::start().await;
    let client = cluster.connect(Client::builder(ADDRESSES).fast_release(fast_release)).await;
    // The client learns which server is active.
    for _ in 0..3 {
        client.acquire("warm").await.unwrap().release().await.unwrap();
    }
    cluster.state().requests.clear();
    (cluster, client)
}

async fn nothing(_: &Lock) -> Result<()> {
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn try_is_repeated_if_the_release_before_it_was_refused() {
    for fast_release in [false, true] {
        let (cluster, client) = start(fast_release).await;
        let lock = client.acquire("door").lease(HOUR).await.unwrap();
        cluster.state().declined_releases = 4;
        drop(lock);
        drop(client.acquire("door").if_free().await.unwrap().expect("the key is free"));

        let locks = client.acquire_all(["a", "b", "c"]).lease(HOUR).await.unwrap();
        cluster.state().declined_releases = 4;
        drop(locks);
        for key in ["b", "c"] {
            let locks = client.acquire_all(["a", "b", "c"]).if_free().await.unwrap();
            locks.expect("the keys are free").release().await.unwrap();
            let lock = client.acquire(key).lease(HOUR).await.unwrap();
            cluster.state().declined_releases = 4;
            drop(lock);
        }
        cluster.assert_clean(&client).await;
    }
}

#[tokio::test(start_paused = true)]
async fn try_that_another_holder_refuses_is_repeated_only_after_a_doubtful_release() {
    for (declined_releases, tries) in [(0, 1), (2, 2)] {
        let (cluster, client) = start(true).await;
        let other = cluster.connect(Client::builder("server:1")).await;
        let lock = client.acquire("door").await.unwrap();
        let _next = tokio::spawn(other.acquire("door").into_future());
        sleep(ms(10)).await;
        cluster.state().requests.clear();
        cluster.state().declined_releases = declined_releases;
        drop(lock);
        assert_eq!(kind(client.acquire("door").wait(ms(0)).await), ErrorKind::NotGranted);
        assert_eq!(cluster.ops().matches('A').count(), tries, "{}", cluster.ops());
    }
}

#[tokio::test(start_paused = true)]
async fn try_behind_an_undelivered_release_does_not_blame_others() {
    let (cluster, client) = start(true).await;
    cluster.state().declined_releases = u32::MAX;
    client.acquire("door").lease(HOUR).run(nothing).await.unwrap();
    assert_eq!(kind(takes(5000, client.acquire("door").if_free()).await), ErrorKind::Unanswered);
    assert_eq!(kind(takes(0, client.acquire("door").if_free()).await), ErrorKind::Unanswered);
    cluster.state().declined_releases = 0;
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn abandoned_grant_does_not_refuse_the_second_try() {
    let mut errors = Vec::new();
    for declined_cancels in [10, u32::MAX] {
        let (cluster, client) = start(true).await;
        let lock = client.acquire("door").lease(HOUR).await.unwrap();
        // The release and the try take effect, but their answers are lost.
        cluster.state().latency = HOUR;
        cluster.state().declined_cancels = declined_cancels;
        drop(lock);
        let call = tokio::spawn(client.acquire("door").wait(ms(1)).into_future());
        sleep(ms(250)).await;
        cluster.state().latency = ms(1);
        cluster.hand_off(2);
        cluster.reset(1);
        sleep(ms(5000)).await;
        assert!(call.is_finished());
        errors.push(call.await.unwrap().err().map(|error| error.kind()));
    }
    assert_eq!(errors, [None, Some(ErrorKind::Unanswered)]);
}

#[tokio::test(start_paused = true)]
async fn try_does_not_wait_for_a_release_that_has_a_caller() {
    let (cluster, client) = start(true).await;
    let lock = client.acquire("door").await.unwrap();
    cluster.state().declined_releases = u32::MAX;
    let _release = tokio::spawn(lock.release());
    sleep(ms(10)).await;
    assert_eq!(kind(takes(0, client.acquire("door").wait(ms(0))).await), ErrorKind::NotGranted);
}

#[tokio::test(start_paused = true)]
async fn own_lock_refuses_no_try_under_faults() {
    for seed in 0..20 {
        let (cluster, client) = start(true).await;
        let mut dice = Dice(seed);
        cluster.state().skew = dice.roll(30);
        for _ in 0..50 {
            let work = async |lock: &Lock| {
                let server = 1 + dice.roll(3) as u16;
                match dice.roll(5) {
                    0 => cluster.reset(server),
                    1 => cluster.hand_off(server),
                    2 => cluster.state().declined_releases = dice.roll(4) as u32,
                    _ => {}
                }
                nothing(lock).await
            };
            if let Err(error) = client.acquire("door").wait(ms(0)).lease(HOUR).run(work).await {
                assert_eq!(error.kind(), ErrorKind::Unanswered, "seed {seed}: {error}");
                sleep(ms(1000)).await;
            }
        }
        cluster.assert_clean(&client).await;
    }
}

#[tokio::test(start_paused = true)]
async fn block_waits_if_its_last_answer_is_older_than_a_second() {
    let (cluster, client) = start(true).await;
    cluster.state().latency = ms(100);
    let block = |millis, keeps| {
        client.acquire("door").run(async move |lock| {
            sleep(ms(millis)).await;
            if keeps { lock.keep(HOUR).await } else { Ok(()) }
        })
    };
    takes(1000, block(900, false)).await.unwrap();
    takes(1300, block(1100, false)).await.unwrap();
    takes(1300, block(1100, true)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn close_follows_the_redirect_of_a_release() {
    let (cluster, _) = Cluster::start().await;
    let client = cluster.connect(Client::builder("server:1").fast_release(true)).await;
    let work = async |lock: &Lock| {
        cluster.hand_off(2);
        nothing(lock).await
    };
    client.acquire("door").lease(HOUR).run(work).await.unwrap();
    assert!(cluster.holder("door").is_some());
    client.close().await;
    assert_eq!(cluster.holder("door"), None);
}

#[tokio::test(start_paused = true)]
async fn release_that_a_block_or_a_closing_client_leaves_unconfirmed_is_logged() {
    for fast_release in [false, true] {
        let (cluster, client) = start(fast_release).await;
        cluster.state().declined_releases = u32::MAX;
        warnings();
        client.acquire("door").run(nothing).await.unwrap();
        if fast_release {
            takes(1000, client.close()).await;
        }
        let warnings = warnings();
        assert!(warnings.len() == 1 && warnings[0].starts_with("release \"door\""), "{warnings:?}");
    }
}

/// The outage extends the lease at the servers, so the lock outlasts the client's count.
#[tokio::test(start_paused = true)]
async fn own_released_lock_is_not_taken_for_busy_after_a_long_outage() {
    // The lease, the time from the outage to the release and from there to the call, and the result.
    let cases = [
        (HOUR, 0, 0, Ok(true)),
        (HOUR, 0, 5500, Ok(true)),
        (ms(3000), 0, 0, Err(ErrorKind::Unanswered)),
        (ms(6500), 0, 0, Err(ErrorKind::Unanswered)),
        (ms(6500), 0, 5500, Err(ErrorKind::Unanswered)),
        (ms(1000), 1500, 0, Err(ErrorKind::Unanswered)),
    ];
    for (lease, until_release, until_call, expected) in cases {
        for form in ["run_if_free", "all", "once"] {
            let (cluster, _) = Cluster::start().await;
            let client = cluster.connect(Client::builder(ADDRESSES).retry_for(HOUR)).await;
            let lock = client.acquire("door").lease(lease).await.unwrap();
            cluster.state().table.stretch(HOUR);
            cluster.kill_all();
            let outage = async {
                sleep(ms(9000)).await;
                cluster.state().down.clear();
            };
            let call = async {
                sleep(ms(until_release)).await;
                drop(lock);
                sleep(ms(until_call)).await;
                runs(&client, form).await.map_err(|error| error.kind())
            };
            let ((), ran) = tokio::join!(outage, call);
            assert_eq!(ran, expected, "{form}, {lease:?}, {until_release}, {until_call}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn own_released_lock_is_not_taken_for_busy_while_its_release_is_refused() {
    for (declined, expected) in [(4, Ok(true)), (u32::MAX, Err(ErrorKind::Unanswered))] {
        for form in ["run_if_free", "all", "once"] {
            let (cluster, client) = start(false).await;
            let lock = client.acquire("door").lease(HOUR).await.unwrap();
            cluster.state().declined_releases = declined;
            drop(lock);
            assert_eq!(runs(&client, form).await.map_err(|error| error.kind()), expected, "{form}");
        }
    }
}

/// Returns whether a call that skips a busy key has run its work.
async fn runs(client: &Client, form: &str) -> Result<bool> {
    let door = client.acquire("door").wait(ms(0));
    let ran = match form {
        "run_if_free" => door.run_if_free(nothing).await?,
        "once" => return Ok(matches!(door.run_once(ms(60_000), nothing).await?, Outcome::Ran(()))),
        _ => {
            client.acquire_all(["door", "gate"]).run_if_free(async |_| Result::<()>::Ok(())).await?
        }
    };
    Ok(ran.is_some())
}
