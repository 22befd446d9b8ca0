//! Values, watches, several keys, and locks that are passed on.

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::cluster::{ADDRESSES, Cluster};
use super::{HOUR, kind, ms, takes};
use crate::{Client, ErrorKind, Lock, Result};

#[tokio::test(start_paused = true)]
async fn holder_tells_any_value_unchanged() {
    let (cluster, client) = Cluster::start().await;
    assert_eq!(client.holder("door").await.unwrap(), None);
    for value in ["", "{\"at\": \"é ~\"}\n", &" ".repeat(255)] {
        let lock = client.acquire("door").value(value).await.unwrap();
        let holder = client.holder("door").await.unwrap().unwrap();
        assert_eq!((holder.token, holder.text(), holder.holders), (lock.token(), Some(value), 1));
    }
    assert_eq!(kind(client.acquire("door").value([0; 256]).await), ErrorKind::InvalidInput);
    assert_eq!(kind(client.watch("a b").next().await), ErrorKind::InvalidInput);
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn lack_of_values_is_final_and_needs_no_second_hello() {
    let (cluster, _) = Cluster::start().await;
    cluster.state().lacks = vec!["value"];
    let client = cluster.connect(Client::builder(ADDRESSES)).await;
    cluster.state().lacks = vec![]; // Only a hello would tell.
    sleep(ms(4000)).await;
    assert_eq!(kind(takes(0, client.acquire("door").value("v")).await), ErrorKind::Unsupported);
    assert_eq!(kind(client.watch("door").next().await), ErrorKind::Unsupported);
    assert_eq!(cluster.ops(), "");
}

#[tokio::test(start_paused = true)]
async fn server_that_answers_as_one_without_values_ends_lead_and_watch() {
    let (cluster, client) = Cluster::start().await;
    let mut watch = client.watch("door");
    assert_eq!(watch.next().await.unwrap(), None);
    cluster.state().refusal = Some("unknown-op");
    let leader = client.acquire("door").value("here").lead(async |_| Result::<()>::Ok(()));
    assert_eq!(kind(takes(0, leader).await), ErrorKind::Unsupported);
    assert_eq!(kind(takes(0, watch.next()).await), ErrorKind::Unsupported);
}

#[tokio::test(start_paused = true)]
async fn lead_and_watch_wait_for_an_active_server() {
    let (cluster, client) = Cluster::start().await;
    cluster.state().refusal = Some("no-active");
    let work = async |_: &Lock| std::future::pending::<Result<()>>().await;
    let leader = tokio::spawn(client.acquire("door").value("here").lead(work));
    let mut watch = client.watch("door");
    assert!(timeout(ms(600_000), watch.next()).await.is_err(), "the watch has ended");
    assert!(!leader.is_finished());
    cluster.state().refusal = None;
    sleep(ms(3100)).await;
    assert_eq!(watch.next().await.unwrap().unwrap().text(), Some("here"));
    leader.abort();
}

#[tokio::test(start_paused = true)]
async fn watch_tells_each_change_once_and_outlasts_outages() {
    let (cluster, client) = Cluster::start().await;
    let (mut watch, door) = (client.watch("door"), || client.acquire("door").lease(HOUR));
    assert_eq!(watch.next().await.unwrap(), None);
    let first = door().value("first").await.unwrap();
    assert_eq!(takes(0, watch.next()).await.unwrap().unwrap().text(), Some("first"));
    for _ in 0..100 {
        timeout(ms(1000), watch.next()).await.unwrap_err();
    }
    assert_eq!(cluster.ops(), "WAWWWWW");

    cluster.kill_all();
    timeout(ms(100_000), watch.next()).await.unwrap_err();
    (cluster.state().down, cluster.state().active) = (vec![], Some(2));
    timeout(ms(5000), watch.next()).await.unwrap_err();
    cluster.pause(2, HOUR);
    cluster.state().active = Some(3);
    timeout(ms(5000), watch.next()).await.unwrap_err();
    let (second, ()) = tokio::join!(door().value("second"), async { drop(first) });
    let mut holder = takes(0, watch.next()).await.unwrap();
    if holder.is_none() {
        holder = takes(0, watch.next()).await.unwrap();
    }
    assert_eq!(holder.unwrap().token, second.unwrap().token());
    client.close().await;
    assert_eq!(kind(watch.next().await), ErrorKind::Closed);
}

#[tokio::test(start_paused = true)]
async fn watchers_hold_up_no_acquire() {
    let (_cluster, client) = Cluster::start().await;
    let watcher = |i| {
        let mut watch = client.watch(format!("key/{i}"));
        async move { (watch.next().await, watch.next().await) }
    };
    let _watchers: JoinSet<_> = (0..1000).map(watcher).collect();
    sleep(ms(100)).await;
    assert!(takes(0, client.acquire("door")).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn several_keys_have_one_order_and_one_signal() {
    let (cluster, client) = Cluster::start().await;
    for keys in [vec![], vec!["a".into(), "b c".into()], (0..1001).map(|i| i.to_string()).collect()]
    {
        assert_eq!(kind(client.acquire_all(keys).await), ErrorKind::InvalidInput);
    }
    assert_eq!(cluster.ops(), "");
    let locks = client.acquire_all(["😀", "b", "ﬀ", "B", "b"]).lease(ms(3000)).await.unwrap();
    let tokens: Vec<_> = locks.iter().map(|lock| (lock.key(), lock.token())).collect();
    assert_eq!(tokens, [("B", 1), ("b", 2), ("ﬀ", 3), ("😀", 4)]);
    assert_eq!(locks.get("ﬀ").unwrap().token(), 3);
    cluster.state().table.break_lock("b");
    cluster.state().table.break_lock("😀");
    assert_eq!(takes(1000, locks.lost()).await.kind(), ErrorKind::LeaseLost);
    assert!(!locks.is_held());
    let error = locks.release().await.unwrap_err().to_string();
    assert!(error.contains("\"b\"") && error.contains("😀"), "{error}");
    cluster.assert_clean(&client).await;
}

#[tokio::test(start_paused = true)]
async fn several_keys_have_one_wait_and_are_all_or_nothing() {
    let (cluster, client) = Cluster::start().await;
    let _brief = client.acquire("a").lease(ms(600)).auto_renew(false).await.unwrap();
    let _long = client.acquire("c").await.unwrap();
    let all = || client.acquire_all(["a", "b", "c"]).lease(ms(900));
    assert_eq!(kind(takes(3000, all().wait(ms(3000))).await), ErrorKind::NotGranted);
    assert!(takes(0, all().if_free()).await.unwrap().is_none());
    let waiting = tokio::spawn(all().into_future());
    sleep(ms(100)).await;
    cluster.state().table.break_lock("b");
    assert_eq!(kind(takes(200, waiting).await.unwrap()), ErrorKind::LeaseLost);
    sleep(ms(10)).await;
    assert_eq!((cluster.holder("a"), cluster.holder("b")), (None, None));
}

#[tokio::test(start_paused = true)]
async fn error_for_several_keys_names_the_whole_wait() {
    let (_cluster, client) = Cluster::start().await;
    let _brief = client.acquire("a").lease(ms(600)).auto_renew(false).await.unwrap();
    let _long = client.acquire("b").await.unwrap();
    let error = client.acquire_all(["a", "b"]).wait(ms(3000)).await.unwrap_err();
    assert_eq!(error.to_string(), "acquire \"b\": not granted within 3s");
    assert_eq!((error.kind(), error.may_have_happened()), (ErrorKind::NotGranted, false));
}

#[tokio::test(start_paused = true)]
async fn detached_lock_is_resumed_by_another_client() {
    let (cluster, client) = Cluster::start().await;
    let other = cluster.connect(Client::builder(ADDRESSES)).await;
    let run = client.acquire("door").lease(ms(900)).run(async |lock| {
        let (key, token) = lock.detach()?;
        let resumed = other.acquire(key).lease(HOUR).resume(token).await?;
        cluster.reset(2);
        sleep(ms(5000)).await;
        assert!(!lock.is_held() && lock.keep(HOUR).await.is_err());
        Result::<_>::Ok(resumed)
    });
    let lock = run.await.unwrap();
    client.close().await;
    // The second acquire is the claim. The last two keeps check it and the lock, because a
    // connection of the other client is back.
    assert_eq!((&*cluster.ops(), cluster.holder("door")), ("AAKKK", Some(lock.token())));
    lock.release().await.unwrap();
    assert_eq!(kind(other.acquire("door").resume(1).await), ErrorKind::LeaseLost);
    assert_eq!(kind(other.acquire("door").resume(0).await), ErrorKind::InvalidInput);
    cluster.assert_clean(&other).await;
}

#[tokio::test(start_paused = true)]
async fn dead_nodes_do_not_hide_that_the_others_are_old() {
    let (cluster, _) = Cluster::start().await;
    cluster.state().lacks = vec!["value"];
    let client = cluster.connect(Client::builder(ADDRESSES)).await;
    for server in [2, 3] {
        cluster.pause(server, HOUR);
        cluster.reset(server);
        tokio::spawn(client.acquire("door").value("v").into_future());
        sleep(ms(500)).await;
    }
    let holder = timeout(ms(2100), client.holder("door")).await.unwrap();
    assert_eq!(kind(holder), ErrorKind::Unsupported);
}

#[tokio::test(start_paused = true)]
async fn late_copy_of_a_grant_does_not_end_a_detached_lock() {
    let (cluster, client) = Cluster::start().await;
    cluster.pause(1, ms(2500));
    cluster.state().active = Some(2);
    let (key, token) = client.acquire("door").await.unwrap().detach().unwrap();
    // So many grants end that the client forgets the token.
    let others = (0..1100).map(|i| client.acquire(format!("key/{i}")).into_future());
    drop(others.collect::<JoinSet<_>>().join_all().await);
    sleep(ms(100)).await;
    cluster.state().active = Some(1);
    sleep(ms(2000)).await;
    assert_eq!(cluster.holder(&key), Some(token));
}
