//! A call that skips work waits for its answer, and without a wait also for a node (SPEC.md 13.7).
//! Some tests run its acquire alone, so that they can look at the guards.

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::cluster::{ADDRESSES, Cluster};
use super::{kind, ms, takes};
use crate::{Client, ErrorKind, Outcome, Result};

async fn start() -> (Cluster, Client, Client) {
    let (cluster, other) = Cluster::start().await;
    let client = cluster.connect(Client::builder("server:1").retry_for(ms(20_000))).await;
    sleep(ms(10)).await;
    (cluster, client, other)
}

#[tokio::test(start_paused = true)]
async fn grants_whose_answers_an_outage_has_lost_are_handed_out() {
    let (cluster, client, _) = start().await;
    cluster.state().latency = ms(50);
    let outage = async {
        sleep(ms(10)).await;
        assert!(["door", "a", "b"].iter().all(|key| cluster.holder(key).is_some()));
        cluster.kill_all();
        sleep(ms(16_000)).await;
        // So little is left of the leases that keeps must confirm the grants, and those are slow.
        cluster.state().latency = ms(300);
        cluster.state().down.clear();
    };
    let lease = ms(30_000);
    let one = client.acquire("door").lease(lease).awaiting_answer().if_free();
    let all = client.acquire_all(["a", "b"]).lease(lease).awaiting_answer().if_free();
    let (one, all, ()) = tokio::join!(one, all, outage);
    let (one, all) = (one.unwrap().unwrap(), all.unwrap().unwrap());
    assert!([&one, &all[0], &all[1]].iter().all(|lock| lock.token() <= 3));
    assert_eq!(cluster.ops().replace('A', ""), "KKK");
}

#[tokio::test(start_paused = true)]
async fn busy_key_is_skipped_after_a_failover() {
    let (cluster, client, other) = start().await;
    let _held = other.acquire("door").await.unwrap();
    cluster.state().active = None;
    let failover = async {
        sleep(ms(2000)).await;
        cluster.state().active = Some(2);
    };
    let (lock, ()) = tokio::join!(client.acquire("door").awaiting_answer().if_free(), failover);
    assert!(lock.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn outage_that_lasts_ends_the_call() {
    let (cluster, client, _) = start().await;
    cluster.state().ignored = "A";
    assert_eq!(
        kind(takes(23_000, client.acquire("door").awaiting_answer().if_free()).await),
        ErrorKind::Unanswered
    );
    cluster.kill_all();
    let began = Instant::now();
    assert_eq!(
        kind(client.acquire("gate").awaiting_answer().if_free().await),
        ErrorKind::NoConnection
    );
    assert!((ms(19_000)..=ms(20_000)).contains(&began.elapsed()));
}

#[tokio::test(start_paused = true)]
async fn call_does_not_wait_behind_the_waiting_calls_of_its_client() {
    for max_conns in [None, Some(1)] {
        let (cluster, client) = Cluster::start().await;
        cluster.state().max_conns = max_conns;
        let _held = client.acquire("door").await.unwrap();
        let _waiters: JoinSet<_> = (0..4).map(|_| client.acquire("door").into_future()).collect();
        sleep(ms(100)).await;
        let began = Instant::now();
        assert!(client.acquire("door").awaiting_answer().if_free().await.unwrap().is_none());
        assert!(began.elapsed() < ms(250));
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Skipper {
    IfFree,
    AllIfFree,
    Once,
    OnceWithoutValues,
}

impl Skipper {
    /// Returns whether the work has run.
    async fn call(self, client: &Client, wait: u64, share: u16) -> Result<bool> {
        let one = client.acquire("job").wait(ms(wait)).share(share);
        let all = client.acquire_all(["door", "job"]).wait(ms(wait)).share(share);
        let done = || Result::<()>::Ok(());
        Ok(match self {
            Self::IfFree => one.run_if_free(async |_| done()).await?.is_some(),
            Self::AllIfFree => all.run_if_free(async |_| done()).await?.is_some(),
            Self::Once | Self::OnceWithoutValues => {
                matches!(one.run_once(ms(60_000), async |_| done()).await?, Outcome::Ran(()))
            }
        })
    }

    /// Returns a client that has found the active node, and then gets each answer after 300 ms.
    async fn start_far(self) -> (Cluster, Client, Client) {
        let (cluster, other) = Cluster::start().await;
        cluster.state().lists_share = true;
        if self == Self::OnceWithoutValues {
            cluster.state().lacks = vec!["value"];
        }
        let client = cluster.connect(Client::builder(ADDRESSES)).await;
        for _ in 0..3 {
            client.acquire("warm").await.unwrap().release().await.unwrap();
        }
        cluster.state().latency = ms(300);
        (cluster, client, other)
    }
}

const SKIPPERS: [Skipper; 4] =
    [Skipper::IfFree, Skipper::AllIfFree, Skipper::Once, Skipper::OnceWithoutValues];
const WAITS: [u64; 5] = [0, 50, 400, 1000, 2200];

#[tokio::test(start_paused = true)]
async fn slow_answer_skips_work_only_if_the_key_is_busy() {
    let mut wrong = Vec::new();
    for skipper in SKIPPERS {
        for wait in WAITS {
            for (share, is_free) in [(1, true), (1, false), (2, true), (2, false)] {
                let (_cluster, client, other) = skipper.start_far().await;
                let _held = other.acquire(if is_free { "gate" } else { "job" }).await.unwrap();
                let ran = skipper.call(&client, wait, share).await.map_err(|error| error.kind());
                if ran != Ok(is_free) {
                    wrong.push((skipper, wait, share, is_free, ran));
                }
            }
        }
    }
    assert_eq!(wrong, []);
}

#[tokio::test(start_paused = true)]
async fn two_calls_get_free_permits_with_slow_answers() {
    for wait in WAITS {
        let (_cluster, client, _) = Skipper::IfFree.start_far().await;
        let call = || Skipper::IfFree.call(&client, wait, 2);
        let (first, second) = tokio::join!(call(), call());
        assert!(first.unwrap() && second.unwrap(), "{wait} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_barrier_behind_a_try_does_not_mean_that_the_key_is_busy() {
    let (cluster, _) = Cluster::start().await;
    cluster.state().leads_to.extend([(8, 1), (9, 1)]);
    cluster.state().lists_share = true;
    let client = cluster.connect(Client::builder("front:8,front:9")).await;
    sleep(ms(10)).await;
    cluster.state().latency = ms(300);
    let call = || Skipper::IfFree.call(&client, 0, 2);
    let (first, second) = tokio::join!(call(), call());
    assert!(first.unwrap() && second.unwrap());
}

#[tokio::test(start_paused = true)]
async fn call_with_a_wait_does_not_wait_for_a_node() {
    for skipper in [Skipper::IfFree, Skipper::AllIfFree] {
        let (cluster, client, _) = start().await;
        cluster.state().active = None;
        assert_eq!(kind(takes(400, skipper.call(&client, 400, 1)).await), ErrorKind::Unanswered);

        // The connection falls silent.
        let (cluster, client, _) = start().await;
        cluster.pause(1, ms(60_000));
        assert_eq!(kind(takes(1250, skipper.call(&client, 50, 1)).await), ErrorKind::Unanswered);
    }
}

#[tokio::test(start_paused = true)]
async fn calls_with_a_wait_give_up_on_a_node_that_answers_only_pings() {
    for (wait, ends) in [(400, 20_000), (30_000, 31_000)] {
        let (cluster, client, _) = start().await;
        cluster.state().ignored = "A";
        let call = || takes(ends, Skipper::IfFree.call(&client, wait, 1));
        let (first, second) = tokio::join!(call(), call());
        assert_eq!([kind(first), kind(second)], [ErrorKind::Unanswered; 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn other_calls_with_a_wait_keep_their_200_ms() {
    let (_cluster, client, _) = Skipper::IfFree.start_far().await;
    let waiting = client.acquire("gate").wait(ms(50));
    assert_eq!(kind(takes(250, waiting).await), ErrorKind::Unanswered);
}

#[tokio::test(start_paused = true)]
async fn job_with_a_share_repeats_its_try_until_a_node_is_active() {
    let (cluster, client, _) = Skipper::Once.start_far().await;
    cluster.state().latency = ms(1);
    cluster.state().active = None;
    assert_eq!(kind(Skipper::Once.call(&client, 0, 2).await), ErrorKind::Unanswered);
    let failover = async {
        sleep(ms(7000)).await;
        cluster.state().active = Some(2);
    };
    let (ran, ()) = tokio::join!(Skipper::Once.call(&client, 0, 2), failover);
    assert!(ran.unwrap());
}
