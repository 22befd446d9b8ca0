//! Locks that outlast the closing of their client (SPEC.md 13.31).

use std::future::pending;
use std::pin::pin;

use tokio::time::{sleep, timeout};

use super::cluster::Cluster;
use super::{HOUR, kind, ms, takes};
use crate::{ErrorKind, Lock, Outcome, Result};

async fn endless<T>(_: &T) -> Result<()> {
    pending().await
}

#[tokio::test(start_paused = true)]
async fn guard_is_released_after_the_close_and_the_connections_end_with_the_last() {
    let (cluster, client) = Cluster::start().await;
    let released = client.acquire("door").await.unwrap();
    let dropped = client.acquire_all(["a", "b"]).await.unwrap();
    takes(0, client.close()).await;
    cluster.state().requests.clear();
    sleep(ms(20_000)).await;
    assert_eq!(cluster.ops(), "");

    cluster.hand_off(2);
    cluster.reset(1);
    assert_eq!(kind(released.release().await), ErrorKind::Closed);
    assert_eq!(cluster.holder("door"), None);
    assert!(cluster.holder("a").is_some() && cluster.connections() > 0);
    drop(dropped);
    sleep(ms(300)).await;
    assert_eq!((cluster.holder("a"), cluster.holder("b"), cluster.connections()), (None, None, 0));
}

#[tokio::test(start_paused = true)]
async fn connections_end_with_the_count_of_a_lock_that_is_never_released() {
    let (cluster, client) = Cluster::start().await;
    let _forgotten = client.acquire("door").lease(ms(10_000)).await.unwrap();
    client.close().await;
    sleep(ms(9800)).await;
    assert!(cluster.connections() > 0);
    sleep(ms(150)).await;
    assert_eq!((cluster.connections(), &*cluster.ops()), (0, "A"));
}

#[tokio::test(start_paused = true)]
async fn release_after_the_close_is_owed_through_an_outage() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(HOUR).await.unwrap();
    client.close().await;
    cluster.kill_all();
    assert_eq!(kind(takes(5000, lock.release()).await), ErrorKind::Closed);
    cluster.state().down.clear();
    sleep(ms(7000)).await;
    assert_eq!((cluster.holder("door"), cluster.connections()), (None, 0));
}

#[tokio::test(start_paused = true)]
async fn blocks_that_are_polled_again_after_the_close_wait_for_their_releases() {
    let (cluster, client) = Cluster::start().await;
    let mut run = pin!(client.acquire("run").run(endless));
    let mut all = pin!(client.acquire_all(["a", "b"]).run(endless));
    let mut once = pin!(client.acquire("once").run_once(ms(60_000), endless));
    let mut lead = pin!(client.acquire("lead").lead(endless));
    let blocks = async { tokio::join!(&mut run, &mut all, &mut once, &mut lead) };
    timeout(ms(100), blocks).await.unwrap_err();
    takes(1000, client.close()).await;
    sleep(ms(5000)).await;
    assert!(["run", "a", "b", "once", "lead"].iter().all(|key| cluster.holder(key).is_some()));

    cluster.hand_off(2);
    assert_eq!((kind(run.await), cluster.holder("run")), (ErrorKind::Closed, None));
    assert_eq!((kind(all.await), cluster.holder("b")), (ErrorKind::Closed, None));
    assert_eq!((kind(once.await), cluster.holder("once")), (ErrorKind::Closed, None));
    assert_eq!((lead.await.is_ok(), cluster.holder("lead")), (true, None));
}

#[tokio::test(start_paused = true)]
async fn block_reports_the_close_although_no_server_confirms_its_release() {
    let (cluster, client) = Cluster::start().await;
    cluster.state().declined_releases = u32::MAX;
    // The work does not yield, so it returns although the client has closed.
    let closing = async |_: &Lock| {
        client.shared().input(|machine| machine.close(ms(100)));
        Result::<()>::Ok(())
    };
    assert_eq!(kind(takes(1000, client.acquire("door").run(closing)).await), ErrorKind::Closed);
}

#[tokio::test(start_paused = true)]
async fn record_that_is_on_its_way_is_still_made() {
    let (cluster, client) = Cluster::start().await;
    let job = async |_: &Lock| {
        cluster.state().active = None;
        Result::<()>::Ok(())
    };
    let close = async {
        sleep(ms(100)).await;
        cluster.state().active = Some(1);
        client.close().await;
    };
    let (ran, ()) = tokio::join!(client.acquire("job").run_once(ms(60_000), job), close);
    assert!(matches!(ran, Ok(Outcome::Ran(()))), "{ran:?}");
    assert_eq!(cluster.ops(), "WAF");
}

#[tokio::test(start_paused = true)]
async fn release_that_began_before_the_close_outlasts_an_outage() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").await.unwrap();
    cluster.kill_all();
    let close = async {
        sleep(ms(100)).await;
        tokio::join!(client.close(), client.close());
        sleep(ms(2000)).await;
        cluster.state().down.clear();
        cluster.hand_off(2);
    };
    let (released, ()) = tokio::join!(lock.release(), close);
    released.unwrap();
    assert_eq!(cluster.holder("door"), None);
}

#[tokio::test(start_paused = true)]
async fn close_does_not_cut_short_the_wait_of_a_block_for_its_release() {
    let (cluster, client) = Cluster::start().await;
    let work = async |_: &Lock| {
        cluster.state().active = None;
        Result::<()>::Ok(())
    };
    let block = async {
        client.acquire("door").run(work).await.unwrap();
        assert_eq!(cluster.holder("door"), None);
    };
    let failover = async {
        sleep(ms(500)).await;
        cluster.hand_off(2);
    };
    let close = async {
        sleep(ms(100)).await;
        client.close().await;
    };
    tokio::join!(block, failover, close);
}

#[tokio::test(start_paused = true)]
async fn detach_that_fails_leaves_the_release() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").await.unwrap();
    client.close().await;
    assert_eq!(kind(lock.detach()), ErrorKind::Closed);
    assert_eq!((kind(lock.release().await), cluster.holder("door")), (ErrorKind::Closed, None));
}
