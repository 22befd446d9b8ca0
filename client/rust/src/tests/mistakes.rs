//! Messages that point to a wrong unit or port (SPEC.md 13.33).

use tokio::time::{Instant, sleep};

use super::cluster::Cluster;
use super::warnings::warnings;
use super::{HOUR, kind, ms};
use crate::{Client, ErrorKind};

async fn granting_a_minute() -> (Cluster, Client) {
    let (cluster, client) = Cluster::start().await;
    cluster.state().table.max_lease = Some(ms(60_000));
    warnings();
    (cluster, client)
}

fn shortened() -> Vec<String> {
    warnings().into_iter().filter(|text| text.contains("shortened the lease")).collect()
}

#[tokio::test(start_paused = true)]
async fn shortened_lease_is_logged_once_and_for_ten_lengths() {
    let (_cluster, client) = granting_a_minute().await;
    for lease in [ms(60_000), HOUR, HOUR] {
        client.acquire("door").lease(lease).await.unwrap().release().await.unwrap();
    }
    let lock = client.acquire("door").await.unwrap();
    for hours in 2..20 {
        lock.keep(HOUR * hours).await.unwrap();
    }
    let logged = shortened();
    assert_eq!(logged.len(), 10);
    assert!(logged[0].contains("of \"door\" from 3600s to 60s: check its unit"), "{logged:?}");
    assert!(logged[1].contains("of \"door\" from 7200s to 60s"), "{logged:?}");
}

#[tokio::test(start_paused = true)]
async fn warning_names_a_resumed_lock_and_not_its_claim() {
    let (_cluster, client) = granting_a_minute().await;
    let (_, token) = client.acquire("door").await.unwrap().detach().unwrap();
    let lock = client.acquire("door").lease(HOUR).resume(token).await.unwrap();
    lock.keep(HOUR * 2).await.unwrap();
    let logged = shortened();
    assert_eq!(logged.len(), 2);
    assert!(logged.iter().all(|text| text.contains("of \"door\" from")), "{logged:?}");
}

#[tokio::test(start_paused = true)]
async fn renewals_and_the_probe_of_once_are_not_logged() {
    let (cluster, client) = granting_a_minute().await;
    let ran: crate::Result<_> = client.acquire("job").run_once(HOUR, async |_| Ok(())).await;
    assert!(ran.unwrap_err().to_string().contains("max-lease"));
    let _lock = client.acquire("door").lease(ms(10_000)).await.unwrap();
    cluster.state().table.keeps_until = Some(Instant::now() + ms(12_000));
    sleep(ms(10_000)).await;
    assert_eq!(shortened(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn late_grant_is_not_logged() {
    let (cluster, client) = granting_a_minute().await;
    cluster.pause(1, ms(800));
    let lock = client.acquire("door").lease(ms(61_000)).await.unwrap();
    assert_eq!(lock.lease(), ms(60_000));
    assert_eq!(shortened(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn lease_that_ran_out_is_named() {
    let (_cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").auto_renew(false).await.unwrap();
    lock.keep(ms(30)).await.unwrap();
    sleep(ms(100)).await;
    let released = lock.release().await;
    assert!(released.clone().unwrap_err().to_string().ends_with("(the lease was 30ms)"));
    assert_eq!(kind(released), ErrorKind::LeaseLost);
}

#[tokio::test(start_paused = true)]
async fn renewals_that_shrink_do_not_change_the_named_lease() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(ms(10_000)).await.unwrap();
    cluster.state().table.keeps_until = Some(Instant::now() + ms(15_000));
    sleep(ms(20_000)).await;
    let error = lock.release().await.unwrap_err().to_string();
    assert!(error.ends_with("(the lease was 10s)"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn lease_that_ran_out_names_why_there_is_no_connection() {
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(ms(3000)).await.unwrap();
    cluster.kill_all();
    sleep(ms(4000)).await;
    let error = lock.release().await.unwrap_err().to_string();
    assert!(
        error.contains("(the lease was 3s); not connected (server:1: connection refused"),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
async fn http_port_is_named() {
    let (cluster, _client) = granting_a_minute().await;
    cluster.say(1, "HTTP/1.1 400 Bad Request\r");
    sleep(ms(100)).await;
    let logged = warnings().concat();
    assert!(logged.contains("the server speaks HTTP, like a node's admin port"), "{logged}");
    sleep(ms(4000)).await;
    cluster.say(1, "HTTP/1.1 400 Bad Request\r");
    sleep(ms(100)).await;
    assert_eq!(warnings(), [""; 0]);
}
