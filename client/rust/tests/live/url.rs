//! A URL against a server with TLS and a secret (SPEC.md 13.36).

use std::sync::Mutex;
use std::time::Instant;
use std::{env, fs};

use stile_lock::Builder;
use stile_lock::blocking::Client;

use crate::children::{fails, program_for, secure_node};
use crate::support::{Node, PATIENCE, run};

/// A [`secure_node`] also asks for a certificate.
pub const CLIENT_CERTIFICATE: &str = "STILE_TLS_CERT=app.pem STILE_TLS_KEY=app.key";

/// Returns a URL of a [`secure_node`]. Of its certificates, `ca` is the right CA and `app` a wrong one.
pub fn url(node: &Node, secret: &str, authorities: &[&str]) -> String {
    let encoded = authorities.iter().map(|name| {
        let pem = fs::read_to_string(node.dir.0.join(format!("{name}.pem"))).unwrap();
        let base64: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
        base64.trim_end_matches('=').replace('+', "-").replace('/', "_")
    });
    format!("stiles://{secret}@{}?ca={}", node.address, Vec::from_iter(encoded).join(","))
}

#[test]
fn url_is_enough_and_options_replace_its_parts() {
    let node = secure_node();
    let with = |secret, authorities: &[&str], variables| {
        let mut command = program_for(&node, &format!("{CLIENT_CERTIFICATE} {variables}"));
        command.env_remove("STILE_ADDRS").env("STILE_URL", url(&node, secret, authorities));
        command
    };
    run(&mut with("open-sesame:admin", &["ca"], "FORM=async"));
    run(&mut with("open-sesame", &["ca", "app"], "STILE_TLS=false STILE_PLAINTEXT=true"));
    run(&mut with("open-sesame", &["app", "ca"], "STILE_TLS=true"));
    run(&mut with("wrong", &["app"], "FORM=code STILE_TLS_CA=ca.pem"));
    let mut wrong_ca = with("open-sesame", &["app"], "STILE_RETRY_FOR=1s SSL_CERT_FILE=ca.pem");
    fails(&mut wrong_ca, "TLS handshake failed");
}

#[test]
fn url_without_tls_obeys_plaintext_if_it_has_a_secret() {
    // The system refuses a TCP connection to a multicast address, so no packet leaves.
    for (url, plaintext, expected) in [
        ("stile://hunter2@224.0.0.1", false, "every address is skipped"),
        ("stile://hunter2@224.0.0.1", true, "cannot connect to any server"),
        ("stile://224.0.0.1", false, "cannot connect to any server"),
    ] {
        let builder = stile_lock::Client::builder(url).plaintext(plaintext);
        await_outcome(&builder.connect_blocking().unwrap(), expected);
    }
}

#[test]
fn url_in_place_of_a_path_is_not_shown() {
    let builder = stile_lock::Client::builder("127.0.0.1:1").secret_file("stile://hunter2@lock1");
    await_outcome(&builder.connect_blocking().unwrap(), "No such file");
}

#[track_caller]
fn await_outcome(locks: &Client, expected: &str) {
    let start = Instant::now();
    loop {
        let outcome = format!("{:?} {locks:?} {LOG:?}", locks.acquire("door").lock());
        assert!(!outcome.contains("hunter2"), "{outcome}");
        if outcome.contains(expected) {
            return;
        }
        assert!(start.elapsed() < PATIENCE, "{outcome}");
    }
}

static LOG: Mutex<Vec<String>> = Mutex::new(Vec::new());

struct Logger;

impl log::Log for Logger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        LOG.lock().unwrap().push(record.args().to_string());
    }

    fn flush(&self) {}
}

#[test]
#[ignore = "it is a part of another test"]
fn program() {
    log::set_logger(&Logger).unwrap();
    log::set_max_level(log::LevelFilter::Trace);
    let locks = Builder::from_env().connect_blocking().unwrap();
    await_outcome(&locks, "TLS handshake failed");
    for (file, expected) in [
        ("new-ca", "the secret is missing or wrong"),
        ("no-tls", "its scheme has changed"),
        ("new-secret", "Ok(Lock"),
    ] {
        fs::rename(file, "url").unwrap();
        await_outcome(&locks, expected);
    }
}

#[test]
fn new_connection_uses_the_new_file_unless_that_is_invalid() {
    let Node { server, dir, .. } = secure_node();
    drop(server);
    // Without a client certificate, the URL's file is the only setting.
    let node =
        Node::start_in(dir, "--secret-file ./secret --tls-cert ./node.pem --tls-key ./node.key");
    for (file, content) in [
        ("url", url(&node, "hunter2", &["app"])),
        ("new-ca", url(&node, "hunter2", &["ca"])),
        ("no-tls", format!("stile://hunter2@{}", node.address)),
        ("new-secret", url(&node, "open-sesame", &["ca"]).replace(&node.address, "127.0.0.1:1")),
    ] {
        fs::write(node.dir.0.join(file), content).unwrap();
    }
    let mut command =
        node.dir.command(env::current_exe().unwrap(), "--ignored --nocapture url::program");
    assert!(run(command.env_clear().env("STILE_URL_FILE", "url")).contains("1 passed"));
}
