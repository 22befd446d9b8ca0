//! Random calls against random faults. `SEEDS=5000 cargo test faults` tries more.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::cluster::Cluster;
use super::inbox::crowd;
use super::{Dice, HOUR, ms};
use crate::{Client, ErrorKind};

#[tokio::test(start_paused = true)]
async fn no_holder_is_wrong_and_no_lock_is_left() {
    let seeds = std::env::var("SEEDS").map_or(50, |seeds| seeds.parse().unwrap());
    let mut grants = 0;
    for seed in 0..seeds {
        println!("seed {seed}");
        grants += simulate(seed, false).await;
        grants += simulate(seed, true).await;
    }
    assert!(grants > 20 * seeds, "only {grants} grants");
}

async fn simulate(seed: u64, uses_inbox: bool) -> u64 {
    let mut dice = Dice(seed);
    let (cluster, client) = Cluster::start().await;
    cluster.state().latency = ms(1 + dice.roll(40));
    // Short leases show a wrong clock, and long ones show a lock that is left behind.
    let lease = if seed.is_multiple_of(2) { ms(500) } else { HOUR };
    let mut callers = JoinSet::new();
    for step in 0..80 {
        callers.spawn(call(
            cluster.clone(),
            client.clone(),
            lease,
            Dice(dice.roll(1 << 30)),
            uses_inbox,
        ));
        sleep(ms(dice.roll(40))).await;
        let server = 1 + dice.roll(3) as u16;
        match dice.roll(12) {
            // Pauses are rare, because a release gives up after 5 seconds.
            _ if step % 35 == 5 => cluster.pause(server, ms(1000 + dice.roll(2500))),
            0 => cluster.reset(server),
            1 => cluster.hand_off(server),
            _ => {}
        }
        sleep(ms(dice.roll(300))).await;
    }
    let granted = timeout(ms(120_000), callers.join_all()).await.expect("a call never ends");
    cluster.assert_clean(&client).await;
    granted.into_iter().map(u64::from).sum()
}

/// Acquires a key and holds it for a while. Returns whether it was granted.
async fn call(
    cluster: Cluster,
    client: Client,
    lease: Duration,
    mut dice: Dice,
    uses_inbox: bool,
) -> bool {
    if uses_inbox {
        crowd(&client);
    }
    let key = format!("key/{}", dice.roll(3));
    if dice.roll(8) == 0 {
        let all = client.acquire_all(["key/3", "key/4", &key]).lease(lease);
        let Ok(locks) = all.wait(ms(dice.roll(3) * 1500)).await else { return false };
        for lock in locks.iter().filter(|lock| lock.is_held()) {
            assert_eq!(cluster.holder(lock.key()), Some(lock.token()));
        }
        return true;
    }
    let request = client.acquire(&key).lease(lease).auto_renew(dice.roll(2) == 0);
    let result = match dice.roll(4) {
        0 => Ok(request.await),
        1 => Ok(request.wait(ms(0)).await),
        2 => Ok(request.wait(ms(dice.roll(4000))).await),
        _ => timeout(ms(dice.roll(2000)), request).await,
    };
    let lock = match result {
        Ok(Ok(lock)) => lock,
        Ok(Err(error)) => {
            assert!(
                matches!(error.kind(), ErrorKind::NotGranted | ErrorKind::Unanswered),
                "{error}"
            );
            return false;
        }
        Err(_) => return false,
    };
    for _ in 0..dice.roll(50) {
        assert!(!lock.is_held() || cluster.holder(&key) == Some(lock.token()), "{lock:?}");
        sleep(ms(17)).await;
    }
    if uses_inbox {
        crowd(&client);
        _ = timeout(ms(dice.roll(3) * 20), lock.release()).await;
    }
    true
}
