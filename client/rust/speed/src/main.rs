//! The speed program of Rust: this client, and the `redis` crate on Valkey 9 or with a script.
//!
//! `make bench-peers` runs it. `docs/internals/benchmarks.md` describes its input and output.

use std::borrow::Cow;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use redis::aio::MultiplexedConnection;
use redis::{Cmd, Script};
use tokio::runtime::{Handle, Runtime};

const LEASE: Duration = Duration::from_secs(30);
const LONG_HOLD: Duration = Duration::from_millis(1);

static NEW_KEYS: AtomicU64 = AtomicU64::new(0);

static UNLOCK: LazyLock<Script> = LazyLock::new(|| {
    Script::new("return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1]) or 0")
});

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

fn set(key: &str, owner: u64) -> Cmd {
    let mut set = redis::cmd("SET");
    set.arg(key).arg(owner).arg("NX").arg("PX").arg(LEASE.as_secs() * 1000);
    set
}

fn delete_if_equal(key: &str, owner: u64) -> Cmd {
    let mut delete = redis::cmd("DELIFEQ");
    delete.arg(key).arg(owner);
    delete
}

/// A value that no other holder of the key has.
fn new_owner() -> u64 {
    RandomState::new().hash_one(())
}

fn open_redis(address: &str) -> Result<redis::Client> {
    let scheme = if address.contains("://") { "" } else { "redis://" };
    Ok(redis::Client::open(format!("{scheme}{address}"))?)
}

/// What a caller does in each pair.
#[derive(Clone, Copy, PartialEq)]
enum Variant {
    Plain,
    NewKey,
    Hold,
}

impl Variant {
    fn of(style: &str) -> Self {
        match style.split_once('/') {
            Some((_, "new-key")) => Self::NewKey,
            Some((_, "hold")) => Self::Hold,
            _ => Self::Plain,
        }
    }

    fn key(self, own: &str) -> Cow<'_, str> {
        match self {
            Self::NewKey => {
                format!("speed/new/{}", NEW_KEYS.fetch_add(1, Ordering::Relaxed)).into()
            }
            _ => own.into(),
        }
    }

    async fn work(self) -> std::result::Result<(), stile_lock::Error> {
        if self == Self::Hold {
            tokio::time::sleep(LONG_HOLD).await;
        }
        Ok(())
    }

    fn work_blocking(self) -> std::result::Result<(), stile_lock::Error> {
        if self == Self::Hold {
            std::thread::sleep(LONG_HOLD);
        }
        Ok(())
    }
}

/// What tasks share, on Tokio's default runtime.
#[derive(Clone)]
enum Shared {
    Stile(stile_lock::Client),
    Redis(MultiplexedConnection),
    Valkey(MultiplexedConnection),
}

impl Shared {
    async fn open(library: &str, address: &str) -> Result<Self> {
        Ok(match library {
            "redis" => Self::Redis(open_redis(address)?.get_multiplexed_async_connection().await?),
            "valkey" => {
                Self::Valkey(open_redis(address)?.get_multiplexed_async_connection().await?)
            }
            _ => Self::Stile(builder(library, address).connect().await?),
        })
    }

    async fn repeat(mut self, own: String, variant: Variant, until: Instant) -> Result<u64> {
        let mut count = 0;
        while count == 0 || Instant::now() < until {
            let key = &*variant.key(&own);
            match &mut self {
                Self::Stile(client) => {
                    let work = async |_: &stile_lock::Lock| variant.work().await;
                    client.acquire(key).lease(LEASE).run(work).await?;
                }
                Self::Redis(conn) => {
                    let owner = new_owner();
                    let acquired: bool = set(key, owner).query_async(conn).await?;
                    variant.work().await?;
                    let released: bool = UNLOCK.key(key).arg(owner).invoke_async(conn).await?;
                    assert!(acquired && released, "another program holds {key}");
                }
                Self::Valkey(conn) => {
                    let owner = new_owner();
                    let acquired: bool = set(key, owner).query_async(conn).await?;
                    variant.work().await?;
                    let released: bool = delete_if_equal(key, owner).query_async(conn).await?;
                    assert!(acquired && released, "another program holds {key}");
                }
            }
            count += 1;
        }
        Ok(count)
    }
}

/// What a thread uses. The threads share Stile's client, or a connection that pipelines. A lone
/// thread is faster if it reads its own answers.
enum Own {
    Stile(stile_lock::blocking::Client),
    Direct(redis::Connection),
    Pipelined(MultiplexedConnection, Handle),
}

impl Own {
    fn open(library: &str, address: &str, callers: usize, runtime: &Handle) -> Result<Vec<Self>> {
        if library != "valkey" {
            let client = builder(library, address).connect_blocking()?;
            return Ok((0..callers).map(|_| Self::Stile(client.clone())).collect());
        }
        let valkey = open_redis(address)?;
        if callers == 1 {
            return Ok(vec![Self::Direct(valkey.get_connection()?)]);
        }
        let conn = runtime.block_on(valkey.get_multiplexed_async_connection())?;
        Ok((0..callers).map(|_| Self::Pipelined(conn.clone(), runtime.clone())).collect())
    }

    fn repeat(&mut self, own: &str, variant: Variant, until: Instant) -> Result<u64> {
        let mut count = 0;
        while count == 0 || Instant::now() < until {
            let key = &*variant.key(own);
            match self {
                Self::Stile(client) => {
                    client.acquire(key).lease(LEASE).run(|_| variant.work_blocking())?;
                }
                Self::Direct(conn) => {
                    let owner = new_owner();
                    let acquired: bool = set(key, owner).query(conn)?;
                    variant.work_blocking()?;
                    let released: bool = delete_if_equal(key, owner).query(conn)?;
                    assert!(acquired && released, "another program holds {key}");
                }
                Self::Pipelined(conn, runtime) => {
                    let owner = new_owner();
                    let acquired: bool = runtime.block_on(set(key, owner).query_async(conn))?;
                    variant.work_blocking()?;
                    let release = delete_if_equal(key, owner);
                    let released: bool = runtime.block_on(release.query_async(conn))?;
                    assert!(acquired && released, "another program holds {key}");
                }
            }
            count += 1;
        }
        Ok(count)
    }
}

fn builder(library: &str, address: &str) -> stile_lock::Builder {
    stile_lock::Client::builder(address).fast_release(library == "stile-fast")
}

fn with_tasks(
    runtime: &Runtime,
    shared: &Shared,
    variant: Variant,
    callers: usize,
    until: Instant,
) -> Result<u64> {
    let spawn = |i| runtime.spawn(shared.clone().repeat(format!("speed/{i}"), variant, until));
    let tasks: Vec<_> = (0..callers).map(spawn).collect();
    tasks.into_iter().map(|task| runtime.block_on(task)?).sum()
}

fn with_threads(callers: &mut [Own], variant: Variant, until: Instant) -> Result<u64> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = (callers.iter_mut().enumerate())
            .map(|(i, own)| scope.spawn(move || own.repeat(&format!("speed/{i}"), variant, until)))
            .collect();
        threads.into_iter().map(|thread| thread.join().map_err(|_| "a caller panicked")?).sum()
    })
}

fn redis_version() -> &'static str {
    let mut lines = include_str!("../../Cargo.lock").lines();
    lines.find(|line| *line == r#"name = "redis""#);
    lines.next().and_then(|line| line.split('"').nth(1)).unwrap_or("of an unknown version")
}

fn main() -> Result<()> {
    println!("redis-rs {}", redis_version());
    let runtime = Runtime::new()?;
    let (mut shared, mut own) = (HashMap::new(), HashMap::<_, Vec<Own>>::new());
    for line in std::io::stdin().lines() {
        let line = line?;
        let [style, library, address, callers, ms] = line.split(' ').collect::<Vec<_>>()[..] else {
            return Err(format!("the line {line:?} does not have five words").into());
        };
        let (name, callers) = (format!("{library} {address} {callers}"), callers.parse()?);
        let duration = Duration::from_millis(ms.parse()?);
        let variant = Variant::of(style);
        let start;
        let count = if style.starts_with("tasks") {
            if !shared.contains_key(&name) {
                shared.insert(name.clone(), runtime.block_on(Shared::open(library, address))?);
            }
            start = Instant::now();
            with_tasks(&runtime, &shared[&name], variant, callers, start + duration)?
        } else {
            let own = own.entry(name).or_default();
            if own.is_empty() {
                *own = Own::open(library, address, callers, runtime.handle())?;
            }
            start = Instant::now();
            with_threads(own, variant, start + duration)?
        };
        println!("{} 0", count as f64 / start.elapsed().as_secs_f64());
    }
    Ok(())
}
