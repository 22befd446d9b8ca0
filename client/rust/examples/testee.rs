//! Lets `stile-conformance client` certify this crate. The contract is in `conformance/TESTEE.md`.

use std::cell::{OnceCell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::time::{Duration, Instant};
use std::{io, process, thread};

use serde_json::{Value, json};
use stile_lock::{
    Acquire, AcquireAll, Client, Error, ErrorKind, Holder, Lock, Locks, Outcome, Period, Result,
};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{AbortHandle, LocalSet, spawn_local};

#[derive(Default)]
struct Testee {
    client: OnceCell<Client>,
    calls: RefCell<HashMap<Value, AbortHandle>>,
    /// Each lock with the task that reports its loss.
    locks: RefCell<HashMap<Value, (Lock, AbortHandle)>>,
    groups: RefCell<HashMap<Value, Locks>>,
    /// The blocks that wait for their `leave`.
    blocks: RefCell<HashMap<Value, oneshot::Sender<Value>>>,
}

/// Logs to standard error, and so blocks when that does, as the usual loggers do.
struct Stderr;

impl log::Log for Stderr {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        eprintln!("{}: {}", record.level(), record.args());
    }

    fn flush(&self) {}
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    log::set_logger(&Stderr).expect("there is no other logger");
    log::set_max_level(log::LevelFilter::Info);
    let handshake = json!({
        "stile_testee": 1,
        "client": "stile-rust",
        "version": env!("CARGO_PKG_VERSION"),
        "profiles": [
            "core", "keep", "ping", "hello", "resume", "share", "value", "secret",
            "limits", "block", "forget", "fast_release", "exit", "renew", "enter"
        ],
    });
    println!("{handshake}");

    let (sender, mut requests) = mpsc::unbounded_channel();
    thread::spawn(move || {
        for line in io::stdin().lines().map_while(Result::ok) {
            _ = sender.send(serde_json::from_str(&line).expect("the suite sends JSON"));
        }
        process::exit(0);
    });
    let testee = Rc::new(Testee::default());
    let serve = async {
        while let Some(request) = requests.recv().await {
            spawn_local(Rc::clone(&testee).reply(request));
        }
    };
    LocalSet::new().run_until(serve).await;
}

impl Testee {
    async fn reply(self: Rc<Self>, request: Value) {
        let id = request["id"].clone();
        let call = spawn_local(Rc::clone(&self).execute(request));
        self.calls.borrow_mut().insert(id.clone(), call.abort_handle());
        let mut reply = match call.await {
            Ok(result) => result.unwrap_or_else(|error| describe(&error)),
            Err(error) if error.is_cancelled() => json!({"error": "cancelled", "outcome": "maybe"}),
            Err(panic) => json!({"failed": panic.to_string()}),
        };
        // A block replies to its `enter` and to its `leave` itself.
        if !reply.is_null() {
            reply["id"] = id;
            println!("{reply}");
        }
    }

    async fn execute(self: Rc<Self>, request: Value) -> Result<Value> {
        let (lock, key) = (&request["lock"], request["key"].as_str().unwrap_or_default());
        match request["do"].as_str().unwrap_or_default() {
            "dial" => _ = self.client.set(dial(&request).await?),
            "acquire" => return self.acquire(&request).await,
            "resume" => return self.resume(&request).await,
            "keep" => return self.keep(lock, millis(&request["lease_ms"])).await,
            "lock" => return Ok(self.state(lock)),
            "release" => {
                let group = self.groups.borrow_mut().remove(lock);
                match group {
                    Some(group) => group.release().await?,
                    None => self.take(lock).release().await?,
                }
            }
            "release_token" => self.client().release(key, token(&request)).await?,
            "acquire_all" => {
                let group = self.prepare_all(&request).await?;
                self.groups.borrow_mut().insert(request["id"].clone(), group);
            }
            "enter" => return self.enter(&request).await,
            "leave" => {
                let block = self.blocks.borrow_mut().remove(lock).expect("the block exists");
                block.send(request).expect("the block waits");
                return Ok(Value::Null);
            }
            "holder" => return self.client().holder(key).await.map(describe_holder),
            "watch" => {
                let (mut watch, mut seen) = (self.client().watch(key), Vec::new());
                while request["count"] != seen.len() {
                    seen.push(describe_holder(watch.next().await?));
                }
                return Ok(json!({"ok": true, "seen": seen}));
            }
            "once" => return self.once(&request).await,
            "detach" => {
                self.locks.borrow()[lock].0.detach()?;
                if request["exit"] == true {
                    process::exit(0);
                }
            }
            "forget" => drop(self.take(lock)),
            "cancel" => self.calls.borrow()[&request["call"]].abort(),
            "close" => self.client().close().await,
            "block" => thread::sleep(millis(&request["ms"]).unwrap_or_default()),
            other => return Ok(json!({"unsupported": other})),
        }
        Ok(json!({"ok": true}))
    }

    fn prepare(&self, request: &Value) -> Acquire {
        let mut acquire = self.client().acquire(request["key"].as_str().unwrap_or_default());
        if let Some(wait) = wait(request) {
            acquire = acquire.wait(wait);
        }
        if let Some(lease) = millis(&request["lease_ms"]) {
            acquire = acquire.lease(lease);
        }
        acquire = match request["share"].as_u64() {
            None => acquire,
            Some(0) => acquire.shared(),
            Some(permits) => acquire.share(permits.try_into().unwrap_or(u16::MAX)),
        };
        let hex = request["value"].as_str().unwrap_or_default();
        let byte = |i| u8::from_str_radix(&hex[i..i + 2], 16).expect("the suite sends hexadecimal");
        acquire.value((0..hex.len()).step_by(2).map(byte).collect::<Vec<_>>())
    }

    fn prepare_all(&self, request: &Value) -> AcquireAll {
        let keys = request["keys"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let mut acquire = self.client().acquire_all(keys);
        if let Some(wait) = wait(request) {
            acquire = acquire.wait(wait);
        }
        if let Some(lease) = millis(&request["lease_ms"]) {
            acquire = acquire.lease(lease);
        }
        acquire
    }

    async fn enter(&self, request: &Value) -> Result<Value> {
        let (sender, mut receiver) = oneshot::channel();
        let (id, mut leave) = (&request["id"], None);
        // `None` is the failure of the work.
        let block = async |lock: &Lock| {
            self.blocks.borrow_mut().insert(id.clone(), sender);
            let mut reply = describe_lock(Some(lock));
            reply["id"] = id.clone();
            println!("{reply}");
            leave = (&mut receiver).await.ok();
            let fails = leave.as_ref().is_some_and(|leave: &Value| leave["fail"] == true);
            if fails { Err(None::<Error>) } else { Ok(()) }
        };
        let result = if request["keys"].is_array() {
            self.prepare_all(request).run(async |locks| block(&locks[0]).await).await
        } else {
            self.prepare(request).run(block).await
        };
        let leave = match (leave, &result) {
            (Some(leave), _) => leave,
            // The loss of the lock has ended the block early.
            (None, _) if self.blocks.borrow().contains_key(id) => {
                println!("{}", json!({"event": "lost", "lock": id}));
                receiver.await.expect("the suite leaves each block")
            }
            (None, Err(Some(error))) if receiver.is_empty() => return Ok(describe(error)),
            (None, _) => receiver.await.expect("the leave has come"),
        };
        if leave["exit"] == true {
            process::exit(0);
        }
        let result = match result {
            Ok(()) if leave["again"] == true => {
                let key = request["keys"].get(0).unwrap_or(&request["key"]);
                let again =
                    json!({"id": leave["id"], "key": key, "wait_ms": -1, "lease_ms": 30000});
                self.acquire(&again).await
            }
            Ok(()) => Ok(json!({"ok": true})),
            Err(None) => Ok(json!({"error": "other", "outcome": "yes", "text": "the work failed"})),
            Err(Some(error)) => Err(error),
        };
        let mut reply = result.unwrap_or_else(|error| describe(&error));
        reply["id"] = leave["id"].clone();
        println!("{reply}");
        Ok(Value::Null)
    }

    async fn once(&self, request: &Value) -> Result<Value> {
        // `None` is the failure of the job.
        let job = async |_: &Lock| if request["fail"] == true { Err(None) } else { Ok(()) };
        let period = match request["period"].as_str() {
            Some("minute") => Period::minutes(1, Some("UTC")),
            _ => millis(&request["period_ms"]).unwrap_or_default().into(),
        };
        Ok(match self.prepare(request).run_once(period, job).await {
            Ok(Outcome::Ran(())) => json!({"ok": true, "result": "ran"}),
            Ok(Outcome::Skipped(record)) => {
                json!({"ok": true, "result": "skipped", "by": record.by})
            }
            Ok(Outcome::Unrecorded((), error)) | Err(Some(error)) => return Err(error),
            Ok(_) => json!({"ok": true, "result": "busy"}),
            Err(None) => json!({"error": "other", "outcome": "no", "text": "the job failed"}),
        })
    }

    async fn acquire(&self, request: &Value) -> Result<Value> {
        let lock = self.prepare(request).auto_renew(request["renew"] == true).await?;
        Ok(self.register(&request["id"], lock))
    }

    async fn resume(&self, request: &Value) -> Result<Value> {
        let resume = self.prepare(request).auto_renew(request["renew"] == true);
        let lock = resume.resume(token(request)).await?;
        Ok(self.register(&request["id"], lock))
    }

    fn register(&self, id: &Value, lock: Lock) -> Value {
        let (lost, event) = (lock.lost(), json!({"event": "lost", "lock": id}));
        let watcher = spawn_local(async move {
            lost.await;
            println!("{event}");
        });
        self.locks.borrow_mut().insert(id.clone(), (lock, watcher.abort_handle()));
        self.state(id)
    }

    async fn keep(&self, id: &Value, lease: Option<Duration>) -> Result<Value> {
        let kept = {
            let (lock, _) = &self.locks.borrow()[id];
            lock.keep(lease.unwrap_or(lock.lease()))
        };
        kept.await?;
        Ok(self.state(id))
    }

    fn state(&self, id: &Value) -> Value {
        describe_lock(self.locks.borrow().get(id).map(|(lock, _)| lock))
    }

    fn take(&self, id: &Value) -> Lock {
        let (lock, watcher) = self.locks.borrow_mut().remove(id).expect("the lock exists");
        watcher.abort();
        lock
    }

    fn client(&self) -> &Client {
        self.client.get().expect("the suite dials first")
    }
}

async fn dial(request: &Value) -> Result<Client> {
    let addresses = request["addrs"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let mut builder = Client::builder(addresses.collect::<Vec<_>>().join(","));
    if let Some(secret) = request["secret"].as_str() {
        builder = builder.secret(secret);
    }
    if let Some(duration) = millis(&request["retry_for_ms"]) {
        builder = builder.retry_for(duration);
    }
    if let Some(delay) = request["free_after_exit_ms"].as_u64() {
        builder = builder.free_after_exit(Duration::from_millis(delay));
    }
    builder = builder.fast_release(request["fast_release"] == true);
    builder.only_listed(request["only_listed"] == true).connect().await
}

/// The contract uses 0 for a duration that is left out.
fn millis(value: &Value) -> Option<Duration> {
    // A `Duration` has no sign. A negative number wraps, as it would in a careless caller.
    value.as_i64().filter(|&ms| ms != 0).map(|ms| Duration::from_millis(ms.cast_unsigned()))
}

fn token(request: &Value) -> u64 {
    let token = request["token"].as_str().and_then(|token| token.parse().ok());
    token.expect("the suite sends a token")
}

fn wait(request: &Value) -> Option<Duration> {
    if request["wait_ms"] == -1 { Some(Duration::ZERO) } else { millis(&request["wait_ms"]) }
}

fn describe_lock(lock: Option<&Lock>) -> Value {
    let left = lock.and_then(Lock::expires).map_or(Duration::ZERO, |at| at - Instant::now());
    json!({
        "ok": true,
        "token": lock.map(|lock| lock.token().to_string()),
        "held": lock.is_some_and(Lock::is_held),
        "expires_in_ms": left.as_secs_f64() * 1000.0,
    })
}

fn describe_holder(holder: Option<Holder>) -> Value {
    let Some(holder) = holder else { return json!({"ok": true, "held": false}) };
    json!({
        "ok": true,
        "held": true,
        "token": holder.token.to_string(),
        "holders": holder.holders,
        "expires_in_ms": holder.lease.as_secs_f64() * 1000.0,
        "value": holder.value.iter().map(|byte| format!("{byte:02x}")).collect::<String>(),
    })
}

fn describe(error: &Error) -> Value {
    let kind = match error.kind() {
        ErrorKind::NotGranted | ErrorKind::Unanswered => "timeout",
        ErrorKind::LeaseLost => "not_held",
        ErrorKind::NoConnection => "no_connection",
        ErrorKind::NoActive => "no_active",
        ErrorKind::Refused => "refused",
        ErrorKind::Undelivered => "undelivered",
        ErrorKind::Unsupported => "unsupported",
        ErrorKind::Closed => "closed",
        ErrorKind::InvalidInput => "bad_argument",
        _ => "other",
    };
    let outcome = if error.may_have_happened() { "maybe" } else { "no" };
    json!({"error": kind, "outcome": outcome, "code": error.code(), "text": error.to_string()})
}
