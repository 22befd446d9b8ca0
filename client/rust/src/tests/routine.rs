//! Calls during routine events (SPEC.md 13.7). Each client has the same tests.

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{ADDRESSES, Cluster};
use super::{HOUR, kind, ms, takes};
use crate::{Builder, Client, ErrorKind};

#[tokio::test(start_paused = true)]
async fn answer_of_the_active_node_decides() {
    for (wait, holding, expected) in [
        (0, "", ErrorKind::NotGranted),
        (1000, " held=5", ErrorKind::NotGranted),
        (1000, "", ErrorKind::Unanswered),
    ] {
        let (cluster, client) = Cluster::start().await;
        sleep(ms(10)).await;
        cluster.state().cut_off = vec![1];
        cluster.state().times_out = true;
        cluster.state().holding = holding;
        assert_eq!(kind(client.acquire("k").wait(ms(wait)).await), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn try_waits_for_a_slow_answer() {
    for (name, latency, active, ignored, is_granted, millis) in [
        ("a slow grant", 600, Some(1), "", true, 600),
        ("a slow redirect", 300, Some(2), "", true, 600),
        ("only pings are answered", 1, Some(1), "A", false, 2000),
        ("nodes that hang", 1, Some(1), "AP", false, 1200),
        ("no active node", 1, None, "", false, 200),
        ("slow refusals", 80, None, "", false, 400),
    ] {
        let (cluster, client) = Cluster::start().await;
        sleep(ms(10)).await;
        cluster.state().latency = ms(latency);
        cluster.state().active = active;
        cluster.state().ignored = ignored;
        let began = Instant::now();
        let result = timeout(HOUR, client.acquire("k").if_free()).await.unwrap();
        // The connection falls silent at one of the try's looks, or just after it.
        let latest = millis + if ignored == "AP" { 210 } else { 10 };
        let took = began.elapsed();
        assert!((ms(millis)..=ms(latest)).contains(&took), "{name}: {took:?}");
        let expected = if is_granted { Ok(true) } else { Err(ErrorKind::Unanswered) };
        assert_eq!(result.map(|lock| lock.is_some()).map_err(|e| e.kind()), expected, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn try_does_not_wait_for_the_key() {
    let (cluster, client) = Cluster::start().await;
    cluster.state().max_conns = Some(1);
    let _held = client.acquire("k").await.unwrap();
    let _waiters: JoinSet<_> = (0..4).map(|_| client.acquire("k").into_future()).collect();
    sleep(ms(100)).await;
    assert!(takes(200, client.acquire("k").if_free()).await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn try_that_is_given_up_leaves_no_grant() {
    let (cluster, client) = Cluster::start().await;
    cluster.state().latency = ms(600);
    assert!(timeout(ms(300), client.acquire("k").if_free()).await.is_err());
    sleep(ms(1000)).await;
    assert_eq!(cluster.holder("k"), None);
}

#[tokio::test(start_paused = true)]
async fn only_the_callers_try_of_several_keys_waits_for_slow_answers() {
    let (cluster, client) = Cluster::start().await;
    cluster.state().latency = ms(600);
    assert!(takes(600, client.acquire_all(["a", "b"]).if_free()).await.unwrap().is_some());

    // The second key's turn comes when the wait is over.
    cluster.state().latency = ms(50);
    let held = client.acquire("c").await.unwrap();
    let hand_over = async {
        sleep(ms(980)).await;
        drop(held);
        sleep(ms(10)).await;
        cluster.state().ignored = "A";
    };
    let all = takes(1230, client.acquire_all(["c", "d"]).wait(ms(1000)));
    assert_eq!(kind(tokio::join!(all, hand_over).0), ErrorKind::Unanswered);
}

#[tokio::test(start_paused = true)]
async fn calls_that_queue_ride_out_a_restart() {
    let (cluster, client) = Cluster::start().await;
    cluster.state().ignored = "A";
    let restarts = async {
        sleep(ms(15_000)).await;
        // Each loss has its own 10 s.
        for _ in 0..3 {
            cluster.kill_all();
            sleep(ms(1000)).await;
            cluster.state().down.clear();
            sleep(ms(3500)).await;
        }
        cluster.kill_all();
        sleep(ms(600)).await;
        cluster.state().ignored = "";
        cluster.state().down.clear();
    };
    let new = async {
        sleep(ms(28_600)).await;
        client.acquire("new").wait(ms(30_000)).await
    };
    let several = client.acquire_all(["a", "b"]).wait(ms(40_000));
    let (queued, several, new, ()) = tokio::join!(client.acquire("queued"), several, new, restarts);
    drop((queued.unwrap(), several.unwrap(), new.unwrap()));
}

#[tokio::test(start_paused = true)]
async fn outage_ends_each_call_with_no_connection() {
    for (name, wait, retry_for, since, millis) in [
        ("no limit", None, None, 4000, 5990),
        ("a wait", Some(2000), None, 0, 2000),
        ("later", None, None, 11_000, 0),
        ("no retries", None, Some(0), 0, 0),
        ("longer retries", None, Some(20_000), 0, 19_750),
        ("a try", Some(0), None, 0, 0),
        ("holder", None, None, 0, 0),
    ] {
        let (cluster, _) = Cluster::start().await;
        let builder =
            retry_for.map(ms).into_iter().fold(Client::builder(ADDRESSES), Builder::retry_for);
        let client = cluster.connect(builder).await;
        sleep(ms(10)).await;
        cluster.kill_all();
        sleep(ms(since + 5)).await;
        let began = Instant::now();
        let error = match wait {
            _ if name == "holder" => kind(client.holder("k").await),
            Some(wait) => kind(client.acquire("k").wait(ms(wait)).await),
            None => kind(client.acquire("k").await),
        };
        let took = began.elapsed();
        assert_eq!(error, ErrorKind::NoConnection, "{name}");
        assert!((ms(millis)..=ms(millis + 280)).contains(&took), "{name}: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn call_that_does_not_queue_is_not_held_up_by_one_that_awaits_a_restart() {
    let (cluster, client) = Cluster::start().await;
    sleep(ms(10)).await;
    cluster.kill_all();
    let others = async {
        sleep(ms(1000)).await;
        let skipping = client.acquire("k").run_if_free(async |_| crate::Result::Ok(()));
        assert_eq!(kind(takes(200, skipping).await), ErrorKind::NoConnection);
        let trying = client.acquire("k").if_free();
        assert_eq!(kind(takes(200, trying).await), ErrorKind::NoConnection);
        cluster.state().down.clear();
    };
    let (queued, ()) = tokio::join!(client.acquire("k"), others);
    drop(queued.unwrap());
}
