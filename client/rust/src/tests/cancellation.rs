//! Every future may be dropped at every await point.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::cluster::{ADDRESSES, Cluster};
use super::{HOUR, kind, ms, takes};
use crate::{Client, ErrorKind, Lock, Result};

#[derive(Clone, Copy, Debug)]
enum Situation {
    Free,
    Contended,
    Redirected,
    AnswerLost,
    ServerSilent,
}

impl Situation {
    const ALL: [Self; 5] =
        [Self::Free, Self::Contended, Self::Redirected, Self::AnswerLost, Self::ServerSilent];

    async fn arrange(self) -> (Cluster, Client) {
        let (cluster, client) = Cluster::start().await;
        cluster.state().latency = ms(10);
        match self {
            Self::Free => {}
            Self::Contended => {
                let other = client.acquire("door").await.unwrap();
                after(50, || drop(other));
            }
            Self::Redirected => cluster.state().active = Some(3),
            Self::AnswerLost => {
                let cluster = cluster.clone();
                after(5, move || cluster.reset(1));
            }
            Self::ServerSilent => cluster.pause(1, ms(1500)),
        }
        (cluster, client)
    }
}

fn after(millis: u64, action: impl FnOnce() + Send + 'static) {
    tokio::spawn(async move {
        sleep(ms(millis)).await;
        action();
    });
}

/// Polls a future so many times, leaves it alone for `delay` milliseconds, and drops it. Returns
/// whether it has completed instead.
async fn drop_after(polls: usize, delay: u64, future: impl Future<Output = Result<()>>) -> bool {
    let mut future = pin!(future);
    let mut left = polls;
    let completed = poll_fn(|cx| {
        if left > 0 && future.as_mut().poll(cx).map(Result::unwrap).is_ready() {
            return Poll::Ready(true);
        }
        left = left.saturating_sub(1);
        if left == 0 { Poll::Ready(false) } else { Poll::Pending }
    })
    .await;
    if delay > 0 {
        sleep(ms(delay)).await;
    }
    completed
}

/// Drops `flow` at each await point: before its request is written, while the request or its answer
/// is under way, and after the result has arrived unseen.
async fn drop_everywhere(await_points: usize, flow: impl AsyncFn(&Client) -> Result<()>) {
    for situation in Situation::ALL {
        for delay in [0, 3, 12, 25, 55, 1300, 2000] {
            for polls in 0.. {
                println!("{situation:?}: dropped {delay} ms after poll {polls}");
                let (cluster, client) = situation.arrange().await;
                let completed = drop_after(polls, delay, flow(&client)).await;
                cluster.assert_clean(&client).await;
                if completed {
                    assert!(polls > await_points);
                    break;
                }
            }
        }
    }
}

async fn work(_: &Lock) -> Result<()> {
    sleep(ms(5)).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn guard_leaves_nothing_behind() {
    drop_everywhere(4, async |client| {
        let lock = client.acquire("door").await?;
        lock.keep(HOUR).await?;
        timeout(ms(5), lock.lost()).await.unwrap_err();
        lock.release().await
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn run_leaves_nothing_behind() {
    drop_everywhere(3, async |client| client.acquire("door").run(work).await).await;
}

#[tokio::test(start_paused = true)]
async fn several_keys_leave_nothing_behind() {
    drop_everywhere(2, async |client| client.acquire_all(["gate", "door"]).await?.release().await)
        .await;
}

#[tokio::test(start_paused = true)]
async fn once_leaves_nothing_behind_after_its_period() {
    drop_everywhere(3, async |client| {
        client.acquire("door").run_once(ms(4000), work).await.map(drop)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn once_leaves_no_probe_behind() {
    drop_everywhere(2, async |client| {
        let too_long = client.acquire("door").run_once(2 * HOUR, work).await;
        assert_eq!(kind(too_long), ErrorKind::InvalidInput);
        Ok(())
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn lead_leaves_nothing_behind() {
    drop_everywhere(4, async |client| {
        let (terms, mut count) = tokio::sync::watch::channel(0);
        let lead = client.acquire("door").lead(async |term| {
            terms.send_modify(|terms| *terms += 1);
            work(term).await
        });
        tokio::select! { biased; ended = lead => ended, _ = count.wait_for(|&n| n == 2) => Ok(()) }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn connect_and_close_leave_no_connection() {
    let (cluster, _) = Cluster::start().await;
    for polls in 0..=3 {
        let flow = async {
            cluster.connect(Client::builder(ADDRESSES)).await.close().await;
            Ok(())
        };
        assert_eq!(drop_after(polls, 5, flow).await, polls == 3);
        sleep(ms(10)).await;
        assert_eq!(cluster.connections(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn release_that_is_never_polled_releases() {
    let (cluster, client) = Cluster::start().await;
    drop(client.acquire("door").await.unwrap().release());
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn ten_thousand_dropped_waiters_leave_the_queue() {
    let (cluster, client) = Cluster::start().await;
    cluster.state().max_conns = Some(1); // The model of the server is slow with long queues.
    let holder = client.acquire("door").await.unwrap();
    let waiters: JoinSet<_> = (0..10_000).map(|_| client.acquire("door").into_future()).collect();
    sleep(ms(100)).await;
    drop(waiters);
    sleep(ms(100)).await;

    let token = holder.token();
    drop(holder);
    assert_eq!(takes(0, client.acquire("door")).await.unwrap().token(), token + 1);
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn the_waiters_of_one_key_leave_room_for_other_keys() {
    let (_cluster, client) = Cluster::start().await;
    let _holder = client.acquire("door").await.unwrap();
    let _waiters: JoinSet<_> = (0..3000).map(|_| client.acquire("door").into_future()).collect();
    sleep(ms(100)).await;
    drop(takes(0, client.acquire("second")).await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn close_ends_calls_and_releases_only_unseen_grants() {
    let (cluster, client) = Cluster::start().await;
    let held = client.acquire("door").await.unwrap();
    let waiter = tokio::spawn(client.acquire("door").into_future());
    let mut unseen = client.acquire("gate").into_future();
    timeout(ms(0), &mut unseen).await.unwrap_err();
    sleep(ms(10)).await;
    assert!(cluster.holder("gate").is_some());

    takes(0, client.close()).await;
    assert_eq!(kind(waiter.await.unwrap()), ErrorKind::Closed);
    assert_eq!(kind(unseen.await), ErrorKind::Closed);
    assert_eq!(held.lost().await.kind(), ErrorKind::Closed);
    assert_eq!((cluster.holder("door"), cluster.holder("gate")), (Some(held.token()), None));
    assert_eq!(kind(held.release().await), ErrorKind::Closed);
}

#[tokio::test(start_paused = true)]
async fn grant_that_was_lost_unseen_is_an_error() {
    let (cluster, client) = Cluster::start().await;
    let mut unseen = client.acquire("door").lease(ms(100)).auto_renew(false).into_future();
    timeout(ms(0), &mut unseen).await.unwrap_err();
    sleep(ms(200)).await;
    assert_eq!(kind(unseen.await), ErrorKind::LeaseLost);
    cluster.assert_clean(&client).await;
}
