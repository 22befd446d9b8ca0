//! Foreign code that hangs stops no renewal and hides no loss (SPEC.md 13.34).

use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};
use std::{env, fs, process, thread};

use rustls::client::ResolvesClientCert;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, RootCertStore, SignatureScheme, crypto::aws_lc_rs};
use stile_lock::{Builder, Client, ErrorKind, EventKind, Lock, Result};
use tokio::runtime::Runtime;

use crate::children::secure_node;
use crate::support::{HOUR, Node, PATIENCE, run};

const SHORT: Duration = Duration::from_millis(50);
const STALL: Duration = Duration::from_secs(3);
/// The node shortens this lease, which causes a warning. Each length causes only one.
const TOO_LONG: Duration = Duration::from_hours(10_000);

/// The lines that the logger has got, each with the name of its thread.
static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());

fn hang() -> ! {
    loop {
        thread::park();
    }
}

struct Logger;

impl log::Log for Logger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        let line = format!("{}: {}", thread::current().name().unwrap_or_default(), record.args());
        if line.contains("hangs") {
            hang();
        }
        if line.contains("stalls") {
            thread::sleep(STALL);
        }
        if line.contains("lags") {
            thread::sleep(SHORT * 2);
        }
        assert!(!line.contains("panics"), "on purpose");
        LINES.lock().unwrap().push(line);
    }

    fn flush(&self) {}
}

/// The second lock needs the client's connections and its timer, while the logger and the hook hang.
async fn lose_locks(builder: Builder) -> Result<()> {
    let builder = builder.on_event(|event| {
        if event.kind == EventKind::Loss {
            hang();
        }
    });
    let locks = builder.connect().await?;
    for key in ["hangs/1", "hangs/2"] {
        let key = format!("{key}/{}", process::id());
        let work = async |_: &Lock| std::future::pending::<Result<()>>().await;
        let lost = locks.acquire(key).max_hold(SHORT).run(work).await.unwrap_err();
        assert_eq!(lost.kind(), ErrorKind::LeaseLost);
    }
    locks.close().await;
    Ok(())
}

/// The warning of a call has the caller's thread, and so its span.
fn fail_as_leader(builder: Builder) -> Result<()> {
    let locks = builder.connect_blocking()?;
    let _other = locks.acquire("beside-leader").lock()?;
    let mut terms = 0;
    let lead = || {
        locks.acquire("leader").lead(|_| {
            terms += 1;
            if terms == 1 {
                return Err("on purpose");
            }
            locks.close();
            Ok(())
        })
    };
    thread::scope(|scope| {
        let caller = thread::Builder::new().name("caller".into());
        caller.spawn_scoped(scope, lead).unwrap().join().unwrap()
    })?;
    let expected = r#"caller: leader of "leader" failed: on purpose"#;
    assert!(LINES.lock().unwrap().iter().any(|line| line == expected), "{LINES:?}");
    Ok(())
}

/// Returns the name of the thread that has logged the shortened lease of `key`.
fn thread_of_warning(key: &str) -> Option<String> {
    let text = format!(": the node has shortened the lease of {key:?}");
    LINES.lock().unwrap().iter().find_map(|line| Some(line.split_once(&text)?.0.into()))
}

fn warn_as_caller(builder: Builder) -> Result<()> {
    let locks = builder.connect_blocking()?;
    let other = locks.acquire("other").lease(STALL * 2 / 3).lock()?;
    // A caller that is alone gets the driver on loan.
    for _ in 0..10 {
        locks.acquire("door").lock()?.blocking_release()?;
    }
    let _lock = locks.acquire("stalls").lease(TOO_LONG).lock()?;
    assert_eq!(thread_of_warning("stalls").as_deref(), thread::current().name());
    assert!(other.is_held());
    locks.acquire("panics").lease(TOO_LONG + HOUR).lock()?.blocking_release()
}

fn lose_lock_during_warning(builder: Builder) -> Result<()> {
    let locks = builder.connect_blocking()?;
    let request = locks.acquire("stalls/lost").lease(TOO_LONG).max_hold(STALL / 2);
    let result: Result<()> = request.run(|_| panic!("the work runs without its lock"));
    assert_eq!(result.unwrap_err().kind(), ErrorKind::LeaseLost);
    Ok(())
}

async fn warn_beside_driver(builder: Builder) -> Result<()> {
    let locks = builder.dedicated_thread(false).connect().await?;
    locks.acquire("queued").lease(TOO_LONG).await?.release().await?;
    locks.close().await;
    assert_eq!(thread_of_warning("queued").as_deref(), Some("stile-log"));
    Ok(())
}

/// A caller that wrote these warnings could use up the leases, because nothing renews them.
fn warn_of_unrenewed_locks(builder: Builder) -> Result<()> {
    let locks = builder.connect_blocking()?;
    let request = |key| locks.acquire(key).auto_renew(false);
    let _acquired = request("acquired").lease(TOO_LONG).lock()?;
    request("kept").lock()?.blocking_keep(TOO_LONG + HOUR)?;
    let (_, token) = request("resumed").lock()?.detach()?;
    let _resumed = request("resumed").lease(TOO_LONG + HOUR * 2).resume(token)?;
    locks.close();
    for key in ["acquired", "kept", "resumed"] {
        assert_eq!(thread_of_warning(key).as_deref(), Some("stile-log"), "{key}");
    }
    Ok(())
}

fn assert_loss_is_reported(key: &str) {
    let lines = LINES.lock().unwrap();
    for report in [format!("lock {key:?}: lost"), format!("event of {key}")] {
        assert!(lines.iter().any(|line| line.contains(&report)), "{report}: {lines:?}");
    }
}

async fn release_lost_locks(builder: Builder) -> Result<()> {
    let builder = builder.max_hold(SHORT * 4).on_event(|event| {
        if event.kind == EventKind::Loss {
            log::warn!("event of {}", event.key.as_deref().unwrap());
        }
    });
    let locks = builder.clone().connect().await?;
    let lock = locks.acquire("lags/one").await?;
    lock.lost().await;
    lock.release().await.unwrap_err();
    assert_loss_is_reported("lags/one");

    let all = locks.acquire_all(["lags/all"]).await?;
    all.lost().await;
    all.release().await.unwrap_err();
    assert_loss_is_reported("lags/all");

    let ignore_loss = |lock: &Lock| Result::<_>::Ok(lock.blocking_sleep(HOUR));
    let locks = builder.connect_blocking()?;
    locks.acquire("lags/block").run(ignore_loss).unwrap_err();
    assert_loss_is_reported("lags/block");
    Ok(())
}

fn connect_to_another_service() -> Result<()> {
    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    let builder = Client::builder(service.local_addr().unwrap().to_string());
    thread::spawn(move || {
        for mut peer in service.incoming().flatten() {
            _ = peer.write_all(b"this service lags\n");
            _ = peer.read_to_end(&mut Vec::new());
        }
    });
    let _locks = builder.connect_blocking()?;
    assert!(LINES.lock().unwrap().iter().any(|line| line.contains("this service lags")));
    Ok(())
}

fn await_threads(expected: &[&str]) {
    let began = Instant::now();
    loop {
        let tasks = fs::read_dir("/proc/self/task").unwrap().flatten();
        let names = tasks.flat_map(|task| fs::read_to_string(task.path().join("comm")));
        let mut names: Vec<_> = names.map(|name| name.trim().to_owned()).collect();
        names.retain(|name| name.starts_with("stile-"));
        names.sort();
        if names == expected {
            return;
        }
        assert!(began.elapsed() < PATIENCE / 2, "{names:?}");
        thread::sleep(SHORT);
    }
}

fn count_threads(builder: Builder) -> Result<()> {
    let locks = builder.clone().connect_blocking()?;
    await_threads(&["stile-lock", "stile-log"]);
    drop(locks);
    let locks = builder.on_event(|_| {}).connect_blocking()?;
    await_threads(&["stile-hook", "stile-lock", "stile-log"]);
    locks.close();
    await_threads(&[]);
    Ok(())
}

/// The next tests run this one as their program, because a process has only one logger.
#[test]
#[ignore = "it is a part of other tests"]
fn program() -> Result<()> {
    thread::spawn(|| {
        thread::sleep(PATIENCE);
        process::abort()
    });
    log::set_logger(&Logger).unwrap();
    log::set_max_level(log::LevelFilter::Warn);
    let builder = Builder::from_env().retry_for(PATIENCE).connect_timeout(PATIENCE);
    match &*env::var("FORM").unwrap() {
        "leader" => fail_as_leader(builder),
        "caller" => warn_as_caller(builder),
        "lost" => lose_lock_during_warning(builder),
        "queued" => Runtime::new().unwrap().block_on(warn_beside_driver(builder)),
        "unrenewed" => warn_of_unrenewed_locks(builder),
        "release" => Runtime::new().unwrap().block_on(release_lost_locks(builder)),
        "service" => connect_to_another_service(),
        "threads" => count_threads(builder),
        form => {
            Runtime::new().unwrap().block_on(lose_locks(builder.dedicated_thread(form == "thread")))
        }
    }
}

#[test]
fn logger_and_hook_that_hang_hold_up_neither_a_loss_nor_the_close() {
    run_programs(&["thread", "task"]);
}

#[test]
fn caller_writes_its_warnings_if_another_thread_renews() {
    run_programs(&["leader", "caller", "lost", "queued", "unrenewed"]);
}

#[test]
fn release_of_a_lost_lock_waits_for_its_event_and_its_warning() {
    run_programs(&["release"]);
}

#[test]
fn connect_waits_for_the_warning_about_a_server() {
    run_programs(&["service"]);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "it reads /proc")]
fn queues_have_their_threads_until_the_client_closes() {
    run_programs(&["threads"]);
}

fn run_programs(forms: &[&str]) {
    let node = &Node::start();
    thread::scope(|scope| {
        for form in forms {
            let mut command = node
                .dir
                .command(env::current_exe().unwrap(), "--ignored --nocapture blocked::program");
            command.env_clear().env("STILE_ADDRS", &node.address).env("FORM", form);
            scope.spawn(move || assert!(run(&mut command).contains("1 passed")));
        }
    });
}

/// Tells that it is called, and hangs.
#[derive(Debug)]
struct HangingSigner(mpsc::Sender<()>);

impl ResolvesClientCert for HangingSigner {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        _ = self.0.send(());
        hang()
    }

    fn has_certs(&self) -> bool {
        true
    }
}

#[test]
fn tls_handshake_that_hangs_does_not_stop_the_client() {
    let node = secure_node();
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(node.dir.0.join("ca.pem")).unwrap()).unwrap();
    let (sender, calls) = mpsc::channel();
    let config = ClientConfig::builder_with_provider(aws_lc_rs::default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_client_cert_resolver(Arc::new(HangingSigner(sender)));
    let builder = node.builder().tls(config).connect_timeout(PATIENCE);
    thread::spawn(|| builder.connect_blocking());
    // A client has two connections to a single address. Each has a handshake.
    for _ in 0..2 {
        calls.recv_timeout(PATIENCE).unwrap();
    }
}
