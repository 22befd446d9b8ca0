//! Measures pairs of acquire and release: this client, and the `redis` crate with the usual script.
//!
//!     speed 127.0.0.1:5625 127.0.0.1:6379
//!
//! Each caller is a task with a key of its own, on Tokio's default runtime. Each line of the output
//! is a JSON object for `client/tables.py`.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use redis::Script;
use redis::aio::MultiplexedConnection;
use tokio::task::JoinSet;

const DURATION: Duration = Duration::from_secs(2);
const LEASE: Duration = Duration::from_secs(30);

static UNLOCK: LazyLock<Script> = LazyLock::new(|| {
    Script::new("return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1]) or 0")
});

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[derive(Clone)]
enum Locks {
    Stile(stile_lock::Client),
    Redis(MultiplexedConnection),
}

impl Locks {
    async fn pair(&mut self, key: &str, owner: usize) -> Result<()> {
        match self {
            Self::Stile(client) => client.acquire(key).lease(LEASE).await?.release().await?,
            Self::Redis(conn) => {
                let mut set = redis::cmd("SET");
                set.arg(key).arg(owner).arg("NX").arg("EX").arg(LEASE.as_secs());
                let acquired: bool = set.query_async(conn).await?;
                let released: bool = UNLOCK.key(key).arg(owner).invoke_async(conn).await?;
                assert!(acquired && released, "another program holds {key}");
            }
        }
        Ok(())
    }

    async fn repeat(mut self, key: String, until: Instant) -> Result<Vec<Duration>> {
        let mut latencies = Vec::new();
        loop {
            let start = Instant::now();
            if start >= until {
                return Ok(latencies);
            }
            self.pair(&key, latencies.len()).await?;
            latencies.push(start.elapsed());
        }
    }

    async fn measure(&self, name: &str, callers: usize) -> Result<()> {
        let until = Instant::now() + DURATION;
        let tasks = (0..callers).map(|i| self.clone().repeat(format!("speed/{i}"), until));
        let mut latencies = Vec::new();
        for result in tasks.collect::<JoinSet<_>>().join_all().await {
            latencies.extend(result?);
        }
        latencies.sort_unstable();
        let rate = latencies.len() as f64 / DURATION.as_secs_f64();
        let median = latencies[latencies.len() / 2].as_secs_f64() * 1000.0;
        println!(
            r#"{{"with":"{name}","callers":{callers},"pairs_per_s":{rate},"median_ms":{median}}}"#
        );
        Ok(())
    }
}

fn main() -> Result<()> {
    let [_, stile, redis] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: speed STILE_ADDRESS REDIS_ADDRESS".into());
    };
    tokio::runtime::Runtime::new()?.block_on(async {
        let ours = Locks::Stile(stile_lock::Client::connect(stile).await?);
        let redis = redis::Client::open(format!("redis://{redis}"))?;
        let theirs = Locks::Redis(redis.get_multiplexed_async_connection().await?);
        for callers in [1, 64] {
            ours.measure("stile-lock", callers).await?;
            theirs.measure("redis, SET NX and a script", callers).await?;
        }
        Ok(())
    })
}
