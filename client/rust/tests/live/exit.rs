//! Holders with `free_after_exit` that die, and others that only look dead (SPEC.md 13.29).
#![cfg(target_os = "linux")]

use std::io::{self, BufRead, BufReader};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{self, Child, Command, Stdio};
use std::sync::Once;
use std::time::{Duration, Instant};
use std::{env, mem, thread};

use stile_lock::{Builder, Result};

use crate::children::{SECURE, secure_node};
use crate::support::{HOUR, Node, PATIENCE, run};
use crate::url::{CLIENT_CERTIFICATE, url};

/// Completes when a node has accepted the lifeline, or has seen a proxy.
static DECIDED: Once = Once::new();

struct Logger;

impl log::Log for Logger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        let message = record.args().to_string();
        if message.contains("lifeline accepted") || message.contains("a proxy or NAT") {
            DECIDED.call_once(|| {});
        }
    }

    fn flush(&self) {}
}

unsafe extern "C" {
    fn fork() -> i32;
    safe fn alarm(seconds: u32) -> u32;
    safe fn wait(status: &mut i32) -> i32;
}

/// The other tests run this one as their holder. Its key says what it does.
#[test]
#[ignore = "it is a part of other tests"]
fn program() -> Result<()> {
    alarm(120);
    log::set_logger(&Logger).unwrap();
    log::set_max_level(log::LevelFilter::Debug);
    let key = env::var("KEY").unwrap();
    let builder = Builder::from_env().free_after_exit(Duration::ZERO);
    let builder = builder.retry_for(PATIENCE).connect_timeout(PATIENCE);
    if key == "async" || key == "runtime-ends" {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let locks = runtime.block_on(builder.dedicated_thread(key == "async").connect())?;
        let _lock = runtime.block_on(locks.acquire(&key).lease(HOUR).into_future())?;
        DECIDED.wait();
        drop(runtime);
        stay();
    }
    let locks = builder.connect_blocking()?;
    DECIDED.wait();
    let request = locks.acquire(&key).lease(HOUR);
    if key == "once" {
        request.share(2).run_once(HOUR, |_| Result::<()>::Ok(()))?;
        process::exit(0);
    }
    if key == "exit-in-block" {
        return request.run(|_| {
            locks.close();
            process::exit(0)
        });
    }
    let lock = request.lock()?;
    match &*key {
        "detach" => {
            lock.detach()?;
            process::exit(0);
        }
        "drop" => {
            lock.detach()?;
            drop((lock, locks));
        }
        "close" => locks.close(),
        "fork" => {
            // SAFETY: the alarm ends a child that has inherited a locked mutex.
            if unsafe { fork() } == 0 {
                alarm(1);
                locks.close();
                drop((lock, locks));
                process::exit(0);
            }
            wait(&mut 0);
        }
        _ => mem::forget(lock),
    }
    stay()
}

fn stay() -> ! {
    println!("ready");
    loop {
        thread::park();
    }
}

struct Holder(Child);

impl Holder {
    /// Returns when the program is ready, or has exited.
    fn start(node: &Node, key: &str, variables: &str) -> Self {
        let args = "--ignored --nocapture exit::program";
        let mut command = node.dir.command(env::current_exe().unwrap(), args);
        command.env_clear().env("STILE_ADDRS", &node.address).env("KEY", key);
        command.envs(variables.split_whitespace().filter_map(|pair| pair.split_once('=')));
        let mut holder = Self(command.stdout(Stdio::piped()).spawn().unwrap());
        let mut lines = BufReader::new(holder.0.stdout.as_mut().unwrap()).lines();
        if !lines.any(|line| line.unwrap().ends_with("ready")) {
            assert!(holder.0.wait().unwrap().success(), "{key}");
        }
        holder
    }

    fn signal(&self, name: &str) {
        run(Command::new("sh").args(["-c", &format!("kill -{name} {}", self.0.id())]));
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

fn assert_stay_held(node: &Node, keys: &[&str]) {
    thread::sleep(Duration::from_millis(200));
    for key in keys {
        assert!(node.server.is_held(key).unwrap(), "{key}");
    }
}

#[test]
fn death_frees_the_key() {
    let secure = secure_node();
    let by_url = format!("STILE_URL={} {CLIENT_CERTIFICATE}", url(&secure, "open-sesame", &["ca"]));
    for (node, variables) in [(Node::start(), ""), (secure, &by_url)] {
        let open = [("blocking", "KILL"), ("async", "TERM"), ("fork", "KILL")];
        let closed = [("close", "TERM"), ("runtime-ends", "KILL")];
        for (key, signal) in open.into_iter().chain(closed) {
            let holder = Holder::start(&node, key, variables);
            assert_stay_held(&node, &[key]);
            holder.signal(signal);
            let start = Instant::now();
            while node.server.is_held(key).unwrap() {
                assert!(start.elapsed() < PATIENCE, "{key} is still held");
                thread::sleep(Duration::from_millis(5));
            }
        }
    }
}

#[test]
fn exit_after_close_frees_the_key_of_a_block() {
    let node = Node::start();
    drop(Holder::start(&node, "exit-in-block", ""));
    node.assert_released("exit-in-block");
}

#[test]
fn living_holder_and_untied_grant_keep_the_key() {
    for (node, variables) in [(Node::start(), ""), (secure_node(), SECURE)] {
        let keys = ["pause", "close", "drop", "runtime-ends", "detach", "once"];
        let holders = keys.map(|key| Holder::start(&node, key, variables));
        holders[0].signal("STOP");
        assert_stay_held(&node, &keys);
    }
}

#[test]
fn close_by_a_proxy_frees_nothing() {
    let node = Node::start();
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let variables = format!("STILE_ADDRS={}", proxy.local_addr().unwrap());
    let target = node.address.clone();
    thread::spawn(move || {
        for near in proxy.incoming().flatten() {
            let Ok(far) = TcpStream::connect(&target) else { return };
            let back = (far.try_clone().unwrap(), near.try_clone().unwrap());
            for (mut from, mut to) in [(near, far), back] {
                thread::spawn(move || {
                    _ = io::copy(&mut from, &mut to);
                    _ = to.shutdown(Shutdown::Write);
                });
            }
        }
    });
    drop(Holder::start(&node, "door", &variables));
    assert_stay_held(&node, &["door"]);
}
