//! Calls during routine events (SPEC.md 13.7). Each client has the same tests.

use tokio::time::sleep;

use super::cluster::Cluster;
use super::{kind, ms};
use crate::ErrorKind;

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
