//! Slow lookups, dead IP addresses, and the name in the hello.

use super::cluster::Cluster;
use super::{kind, ms, takes};
use crate::builder::name_of;
use crate::{Client, ErrorKind};

#[tokio::test(start_paused = true)]
async fn slow_lookup_fails_no_call_that_may_wait() {
    let (cluster, _) = Cluster::start().await;
    (cluster.state().lookup, cluster.state().down) = (ms(20_000), vec![2]);
    let client = takes(1000, cluster.connect(Client::builder("server:2,server:1"))).await;
    assert_eq!(kind(takes(500, client.acquire("door").wait(ms(500))).await), ErrorKind::Unanswered);
    assert!(takes(18_500, client.acquire("door")).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn each_ip_address_gets_its_turn_and_its_reason() {
    let (cluster, _) = Cluster::start().await;
    (cluster.state().dead_ips, cluster.state().down) = (2, vec![1]);
    let client = cluster.connect(Client::builder("server:1")).await;
    assert_eq!(
        takes(2000, client.acquire("door")).await.unwrap_err().to_string(),
        "acquire \"door\": cannot connect to any server (server:1: timed out while connecting at \
         10.0.0.2, timed out while connecting at 10.0.0.1, connection refused at 10.0.0.0)"
    );
    cluster.state().down.clear();
    assert!(takes(2000, client.acquire("door")).await.is_ok());
    cluster.reset(1);
    assert!(takes(0, client.acquire("gate")).await.is_ok(), "the last good one comes first");
}

#[tokio::test(start_paused = true)]
async fn connect_timeout_allows_a_slow_hello() {
    let (cluster, _) = Cluster::start().await;
    cluster.pause(1, ms(8000));
    let hasty = cluster.connect(Client::builder("server:1")).await;
    assert_eq!(kind(hasty.acquire("door").await), ErrorKind::NoConnection);
    let patient = cluster.connect(Client::builder("server:1").connect_timeout(ms(7000))).await;
    assert!(takes(0, patient.acquire("door")).await.is_ok());
    let zero = Client::builder("server:1").connect_timeout(ms(0));
    assert_eq!(kind(zero.connect().await), ErrorKind::InvalidInput);
}

#[test]
fn default_name_tells_program_host_and_process() {
    let builder = format!("{:?}", Client::builder("server:1"));
    let end = format!(":{}\"", std::process::id());
    assert!(builder.contains("name: \"stile_lock-") && builder.contains(&end), "{builder}");
    assert_eq!(name_of("my job", "", 17), "my_job@unknown:17");
    assert_eq!(name_of("job", &"h".repeat(99), 17), format!("job@{}:17", "h".repeat(57)));
    assert_eq!(name_of(&"é".repeat(99), "host", 170), format!("{}@h:170", "é".repeat(29)));
}
