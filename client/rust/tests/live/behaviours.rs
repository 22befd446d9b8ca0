//! The cases that end alike in all clients (SPEC.md 13.25), played with both clients.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{fs, thread};

use log::{LevelFilter, Log, Metadata, Record};
use serde_json::Value;
use stile_lock::{Builder, Client, Error, ErrorKind, Lock, Outcome, Result, blocking};
use tokio::runtime::Runtime;

use crate::support::{HOUR, Node, PATIENCE};

/// The warnings of all tests. Each case has a key of its own, by which it finds its warnings.
static WARNINGS: Mutex<Vec<String>> = Mutex::new(Vec::new());

struct Logger;

impl Log for Logger {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        WARNINGS.lock().unwrap_or_else(PoisonError::into_inner).push(record.args().to_string());
    }

    fn flush(&self) {}
}

enum Front {
    Async(Client, Runtime),
    Blocking(blocking::Client),
}

/// Makes the same call with either client. The async client gets `$work` as an async closure.
macro_rules! call {
    (
        $front:expr, $key:expr, $(.$option:ident($value:expr))*
        => $end:ident($($argument:expr),* $(; $work:expr)?)
    ) => {
        match $front {
            Front::Async(locks, runtime) => runtime.block_on(
                locks.acquire($key)$(.$option($value))*
                    .$end($($argument,)* $(async |lock: &Lock| ($work)(lock))?),
            ),
            Front::Blocking(locks) => {
                locks.acquire($key)$(.$option($value))*.$end($($argument,)* $($work)?)
            }
        }
    };
}

impl Front {
    fn connect(builder: Builder, is_async: bool) -> Self {
        if !is_async {
            return Self::Blocking(builder.connect_blocking().unwrap());
        }
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        Self::Async(runtime.block_on(builder.connect()).unwrap(), runtime)
    }

    fn close(&self) {
        match self {
            Self::Async(locks, runtime) => runtime.block_on(locks.close()),
            Self::Blocking(locks) => locks.close(),
        }
    }
}

/// Repeats a call whose short wait got no answer in time, as happens on a busy machine.
fn answered<T>(call: impl Fn() -> Result<T>) -> Result<T> {
    let is_late = |result: &Result<T>| {
        result.as_ref().is_err_and(|error| error.kind() == ErrorKind::Unanswered)
    };
    (0..100).map(|_| call()).find(|result| !is_late(result)).expect("no answer in 100 calls")
}

fn wait_until(is_true: impl Fn() -> bool) {
    let start = Instant::now();
    while !is_true() {
        assert!(start.elapsed() < PATIENCE, "it has not happened");
        thread::sleep(Duration::from_millis(5));
    }
}

fn nothing(_: &Lock) -> Result<()> {
    Ok(())
}

fn name_of<T>(result: Result<T>, success: &str) -> String {
    match result {
        Ok(_) => success.into(),
        Err(error) if error.is_already_resumed() => "already-resumed".into(),
        Err(error) if error.kind() == ErrorKind::NotGranted => "not-granted".into(),
        Err(error) => error.to_string(),
    }
}

struct Case<'a> {
    data: &'a Value,
    node: &'a Node,
    key: String,
    is_async: bool,
}

impl Case<'_> {
    fn play(&self) -> String {
        match self.data["case"].as_str().unwrap() {
            "server-dies-in-block" => self.server_dies_in_block(),
            "once-with-share" => [(); 3].map(|()| self.once_with_share()).join(","),
            "lead-with-share" => self.lead_with_share(),
            "detach-after-release" => self.detach_after_release(),
            "once-releases-its-lock" => self.once_releases_its_lock(),
            "wait-below-a-millisecond" => self.wait_below_a_millisecond(),
            "run-if-free-when-free" => self.run_if_free(nothing),
            "run-if-free-when-busy" => {
                let _held = self.hold(&self.key);
                self.run_if_free(|_| panic!("the work was called"))
            }
            "run-if-free-work-times-out" => {
                let other = format!("{}/other", self.key);
                let _held = self.hold(&other);
                let request = self.node.client().acquire(&other).wait(Duration::ZERO);
                self.run_if_free(|_| request.clone().run(nothing))
            }
            "resume-twice" => self.resume_twice(false),
            "resume-after-detach" => self.resume_twice(true),
            case => panic!("the case {case} is unknown: add it to this test"),
        }
    }

    fn client(&self) -> Front {
        Front::connect(self.node.builder(), self.is_async)
    }

    fn hold(&self, key: &str) -> Lock {
        self.node.client().acquire(key).lease(HOUR).lock().unwrap()
    }

    fn share(&self) -> u16 {
        self.data["share"].as_u64().unwrap() as u16
    }

    fn has_warned(&self, of: &str) -> bool {
        let key = format!("{:?}", self.key);
        WARNINGS.lock().unwrap().iter().any(|line| line.contains(&key) && line.contains(of))
    }

    fn server_dies_in_block(&self) -> String {
        let node = Node::start();
        let client = Front::connect(node.builder(), self.is_async);
        let work = |_: &Lock| node.server.kill_node(0);
        let result = call!(&client, &self.key, .lease(HOUR) => run(; work));
        name_of(result, if self.has_warned("release") { "returns-and-warns" } else { "returns" })
    }

    fn once_with_share(&self) -> String {
        let (client, share, wait) = (self.client(), self.share(), Duration::ZERO);
        let once =
            || call!(&client, &self.key, .share(share).wait(wait) => run_once(HOUR; nothing));
        match answered(once).unwrap() {
            Outcome::Ran(()) => "ran".into(),
            Outcome::Busy => "busy".into(),
            outcome => format!("{outcome:?}"),
        }
    }

    fn lead_with_share(&self) -> String {
        let (leaders, clients) = (AtomicUsize::new(0), [(); 3].map(|()| self.client()));
        let work = |term: &Lock| {
            leaders.fetch_add(1, SeqCst);
            term.blocking_sleep(HOUR)
        };
        thread::scope(|scope| {
            for client in &clients {
                scope.spawn(move || call!(client, &self.key, .share(self.share()) => lead(; work)));
            }
            wait_until(|| leaders.load(SeqCst) >= self.share().into());
            // A further leader gets the time to show itself.
            thread::sleep(Duration::from_millis(200));
            let count = leaders.load(SeqCst);
            clients.iter().for_each(Front::close);
            format!("{count}-leaders")
        })
    }

    /// `release` takes the guard, so the compiler refuses this case: the documentation of `detach`
    /// tests that. What is left to play is a lock that another guard has released.
    fn detach_after_release(&self) -> String {
        let client = self.client();
        let lock = call!(&client, &self.key, .wait(PATIENCE) => if_free()).unwrap().unwrap();
        let other = self.node.client().acquire(&self.key).resume(lock.token()).unwrap();
        other.blocking_release().unwrap();
        lock.blocking_keep(HOUR).unwrap_err();
        lock.detach().map_or("fails", |_| "passes-on").into()
    }

    /// The job only borrows its guard, so it has to pass the lock on to release it. Rust returns
    /// the warning in the outcome.
    fn once_releases_its_lock(&self) -> String {
        let helper = self.node.client();
        let work = |lock: &Lock| {
            let (key, token) = lock.detach()?;
            helper.acquire(key).resume(token)?.blocking_release()
        };
        let first = call!(&self.client(), &self.key, => run_once(HOUR; work)).unwrap();
        let second = call!(&self.client(), &self.key, => run_once(HOUR; nothing)).unwrap();
        let is_explained =
            |error: &Error| error.to_string().contains("the job ran, but that is not recorded");
        let names = [first, second].map(|outcome| match outcome {
            Outcome::Ran(()) => "ran".into(),
            Outcome::Unrecorded((), error) if is_explained(&error) => "ran-and-warns".into(),
            outcome => format!("{outcome:?}"),
        });
        names.join(",")
    }

    fn wait_below_a_millisecond(&self) -> String {
        let (client, _held) = (self.client(), self.hold(&self.key));
        let wait = Duration::from_micros(self.data["wait_us"].as_u64().unwrap());
        let result = answered(|| call!(&client, &self.key, .wait(wait) => run(; nothing)));
        assert!(result.as_ref().is_err_and(|error| error.to_string().ends_with("within 1ms")));
        name_of(result, "granted")
    }

    fn run_if_free(&self, work: impl Fn(&Lock) -> Result<()> + Copy) -> String {
        let client = self.client();
        match answered(|| call!(&client, &self.key, => run_if_free(; work))) {
            Ok(None) if self.has_warned("") => "skipped-and-warns".into(),
            Ok(None) => "skipped-silently".into(),
            result => name_of(result, "ran"),
        }
    }

    fn resume_twice(&self, passes_on: bool) -> String {
        let (_, token) = self.hold(&self.key).detach().unwrap();
        let (first, second) = (self.client(), self.client());
        let lock = call!(&first, &self.key, .lease(HOUR) => resume(token)).unwrap();
        if passes_on {
            lock.detach().unwrap();
            first.close();
        }
        format!("resumed,{}", name_of(call!(&second, &self.key, => resume(token)), "resumed"))
    }
}

#[test]
fn all_cases_end_as_in_the_other_clients() {
    log::set_logger(&Logger).unwrap();
    log::set_max_level(LevelFilter::Warn);
    let json = fs::read("../../protocol/testdata/vectors/behaviours.json").unwrap();
    let cases: Vec<Value> = serde_json::from_slice(&json).unwrap();
    assert!(!cases.is_empty());
    let node = &Node::start();
    thread::scope(|scope| {
        for (data, is_async) in cases.iter().flat_map(|data| [(data, false), (data, true)]) {
            scope.spawn(move || {
                let key = format!("{}/async={is_async}", data["case"].as_str().unwrap());
                let case = Case { data, node, key, is_async };
                let expected = data["except"].get("rust").unwrap_or(&data["result"]);
                assert_eq!(case.play(), expected.as_str().unwrap(), "{}", case.key);
            });
        }
    });
}
