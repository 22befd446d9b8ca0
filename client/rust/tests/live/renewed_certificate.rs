//! A client from the environment whose certificate is replaced while it runs.

use std::sync::Mutex;
use std::time::Instant;
use std::{env, fs};

use stile_lock::Builder;
use stile_lock::blocking::Client;

use crate::children::{SECURE, secure_node};
use crate::support::{PATIENCE, run};

static WARNINGS: Mutex<Vec<String>> = Mutex::new(Vec::new());

struct Logger;

impl log::Log for Logger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        WARNINGS.lock().unwrap().push(record.args().to_string());
    }

    fn flush(&self) {}
}

fn count_warnings(text: &str) -> usize {
    WARNINGS.lock().unwrap().iter().filter(|warning| warning.contains(text)).count()
}

/// Acquires until the outcome has `expected`, and the log has `warning` if there is one.
#[track_caller]
fn await_outcome(locks: &Client, expected: &str, warning: Option<&str>) {
    let start = Instant::now();
    loop {
        let outcome = format!("{:?}", locks.acquire("door").lock());
        if outcome.contains(expected) && warning.is_none_or(|text| count_warnings(text) > 0) {
            return;
        }
        assert!(start.elapsed() < PATIENCE, "{outcome}, {WARNINGS:?}");
    }
}

#[test]
#[ignore = "it is a part of another test"]
fn program() {
    const REFUSED: &str = "received fatal alert";
    const MISSING: &str = "STILE_TLS_CERT: expected the path of a readable file";
    const MISMATCH: &str = "STILE_TLS_KEY: expected the key of STILE_TLS_CERT";
    log::set_logger(&Logger).unwrap();
    log::set_max_level(log::LevelFilter::Warn);
    let locks = Builder::from_env().connect_blocking().unwrap();
    await_outcome(&locks, REFUSED, None);
    fs::remove_file("own.pem").unwrap();
    await_outcome(&locks, REFUSED, Some(MISSING));
    fs::rename("app.pem", "own.pem").unwrap();
    await_outcome(&locks, REFUSED, Some(MISMATCH));
    await_outcome(&locks, REFUSED, None);
    fs::rename("app.key", "own.key").unwrap();
    await_outcome(&locks, "Ok(Lock", None);
    assert_eq!((count_warnings(MISSING), count_warnings(MISMATCH)), (1, 1));
}

#[test]
fn files_are_read_again_and_the_old_ones_serve_meanwhile() {
    let node = secure_node();
    let self_signed = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
                       -keyout own.key -out own.pem -subj /CN=own";
    run(&mut node.dir.command("openssl", self_signed));
    let arguments = "--ignored --nocapture renewed_certificate::program";
    let mut command = node.dir.command(env::current_exe().unwrap(), arguments);
    command.env_clear().env("STILE_ADDRS", &node.address);
    command.envs(SECURE.split_whitespace().filter_map(|pair| pair.split_once('=')));
    command.envs([("STILE_TLS_CERT", "own.pem"), ("STILE_TLS_KEY", "own.key")]);
    assert!(run(&mut command).contains("1 passed"));
}
