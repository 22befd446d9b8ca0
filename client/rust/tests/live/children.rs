//! Programs that take their settings from the environment, and exit straight after a block.

use std::process::{self, Command};
use std::{env, fs};

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use stile_lock::{Builder, Lock, Result};

use crate::support::{Dir, HOUR, Node, PATIENCE, run};

/// The other tests run this one as their program.
#[test]
#[ignore = "it is a part of other tests"]
fn program() -> Result<()> {
    let (key, form) = (env::var("KEY").unwrap(), env::var("FORM").unwrap());
    if env::var_os("BROKEN_PROVIDER").is_some() {
        let provider = CryptoProvider { kx_groups: Vec::new(), ..aws_lc_rs::default_provider() };
        provider.install_default().unwrap();
    }
    let mut builder = Builder::from_env().fast_release(true);
    if form == "code" {
        builder = builder.secret("open-sesame").name("coded").retry_for(PATIENCE);
    }
    // The answer to an earlier release is unread at the exit, which makes the close a reset.
    let keys = ["earlier", &key];
    if form == "async" {
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let locks = builder.connect().await?;
            for key in keys {
                locks.acquire(key).lease(HOUR).run(async |_| Result::<()>::Ok(())).await?;
            }
            process::exit(0)
        })
    } else {
        let locks = builder.connect_blocking()?;
        // After a few calls, this thread runs the driver.
        for key in keys.repeat(3) {
            let request = locks.acquire(key).lease(HOUR);
            match &*form {
                "drop" => drop(request.lock()?),
                _ => request.run(|_: &Lock| Result::<()>::Ok(()))?,
            }
        }
        process::exit(0)
    }
}

pub fn program_for(node: &Node, variables: &str) -> Command {
    let mut command = node.dir.command(env::current_exe().unwrap(), "--ignored children::program");
    command.env_clear().env("STILE_ADDRS", &node.address).env("STILE_RETRY_FOR", "1m");
    command.envs([("KEY", "door"), ("FORM", "run"), ("STILE_OF_THE_APPLICATION", "1")]);
    command.envs(variables.split_whitespace().filter_map(|pair| pair.split_once('=')));
    command
}

/// Starts a node that asks for a secret and a certificate, with the files of docs/security.md.
pub fn secure_node() -> Node {
    let dir = Dir::new();
    fs::write(dir.0.join("secret"), "open-sesame\n").unwrap();
    let issued = "-CA ca.pem -CAkey ca.key -addext basicConstraints=critical,CA:FALSE";
    for (name, options) in [
        ("ca", "-addext keyUsage=critical,keyCertSign,cRLSign".into()),
        ("node", format!("{issued} -addext subjectAltName=IP:127.0.0.1")),
        ("app", format!("{issued} -addext extendedKeyUsage=clientAuth")),
    ] {
        let key = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
        let files = format!("-keyout {name}.key -out {name}.pem -subj /CN={name}");
        run(&mut dir.command("openssl", &format!("{key} {files} {options}")));
    }
    run(&mut dir.command("openssl", "ec -in app.key -out sec1.key"));
    let tls = "--tls-cert ./node.pem --tls-key ./node.key --tls-client-ca ./ca.pem";
    Node::start_in(dir, &format!("--secret-file ./secret {tls}"))
}

pub const SECURE: &str =
    "STILE_SECRET_FILE=secret STILE_TLS_CA=ca.pem STILE_TLS_CERT=app.pem STILE_TLS_KEY=app.key";

#[test]
fn tls_needs_no_provider_but_prefers_the_installed_one() {
    let node = secure_node();
    run(&mut program_for(&node, SECURE));
    fails(program_for(&node, SECURE).env("BROKEN_PROVIDER", "1"), "no kx groups");
}

#[test]
fn exit_straight_after_a_block_leaves_the_key_free() {
    for (node, variables) in [(Node::start(), ""), (secure_node(), SECURE)] {
        for (round, form) in (0..60).zip(["run", "async", "drop"].into_iter().cycle()) {
            let key = format!("door/{round}");
            run(program_for(&node, variables).env("KEY", &key).env("FORM", form));
            let is_free = |_| {
                std::thread::sleep(PATIENCE / 60_000);
                !node.server.is_held(&key).unwrap()
            };
            assert!((0..20_000).any(is_free), "{form} has left {key} held");
        }
    }
}

#[track_caller]
pub fn fails(command: &mut Command, expected: &str) {
    let output = command.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(!output.status.success() && text.contains(expected), "{text}");
}

#[test]
fn variables_configure_tls_and_code_wins() {
    let node = secure_node();
    let with = |variables: &str| program_for(&node, &format!("{SECURE} {variables}"));
    run(&mut with("STILE_TLS_KEY=sec1.key STILE_TLS=false STILE_NAME=billing"));
    run(&mut with("FORM=code STILE_SECRET_FILE=missing STILE_NAME= STILE_RETRY_FOR=soon"));
    run(with("STILE_TLS=true SSL_CERT_FILE=ca.pem").env_remove("STILE_TLS_CA"));
    run(&mut program_for(&Node::start(), "STILE_TLS=off"));
    fails(&mut with("STILE_TLS_CA=secret"), "STILE_TLS_CA: expected a PEM file");
    fails(&mut with("STILE_TLS_CA=/dev/zero"), "STILE_TLS_CA: the file has more than 4 MiB");
    fails(&mut with("STILE_TLS_KEY=app.pem"), "STILE_TLS_KEY: expected a PEM file");
    fails(&mut with("STILE_TLS_KEY=node.key"), "STILE_TLS_KEY: expected the key of STILE_TLS_CERT");
    fails(with("").env_remove("STILE_TLS_KEY"), "go together");
    fails(&mut with("STILE_TLS_CA=app.pem STILE_RETRY_FOR=3s"), "TLS handshake failed");
}

#[test]
fn files_may_have_a_byte_order_mark_and_crlf() {
    let node = secure_node();
    for name in ["secret", "ca.pem", "app.pem", "app.key"] {
        let text = fs::read_to_string(node.dir.0.join(name)).unwrap().replace('\n', "\r\n");
        fs::write(node.dir.0.join(name), format!("\u{feff}{text}")).unwrap();
    }
    run(&mut program_for(&node, SECURE));
}

/// OpenSSL 3.2 and later write version 3 by default.
const VERSION_1: &str = "\
-----BEGIN CERTIFICATE-----
MIHUMIGHAhRktgqkoGLjpN5Myt5T8+sbH7iT7zAFBgMrZXAwDTELMAkGA1UEAwwC
djEwHhcNMjcwMTAyMTExNjE3WhcNMjcwMjAxMTExNjE3WjANMQswCQYDVQQDDAJ2
MTAqMAUGAytlcAMhAA+65DUQ16sF8tiYwJkwpYeUM27564VFvnLLrQtANNvNMAUG
AytlcANBAPdE2z2WjhJTy40CJnVfHL5EK9QyWAjB8/AGG7TW3I3tQS6dJXNjldOA
8qBjkyf3C/0x3HtROGTjm7zy2OgljAY=
-----END CERTIFICATE-----
";

#[test]
fn errors_name_the_cure_for_the_default_certificates_of_openssl() {
    let dir = Dir::new();
    let self_signed = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key \
                       -out cert -subj /CN=node -addext subjectAltName=IP:127.0.0.1";
    run(&mut dir.command("openssl", self_signed));
    fs::write(dir.0.join("old"), VERSION_1).unwrap();
    let node = Node::start_in(dir, "--tls-cert ./cert --tls-key ./key");
    let with = |variables| program_for(&node, &format!("STILE_TLS_CA=cert {variables}"));
    fails(&mut with("STILE_RETRY_FOR=3s"), "issue it again with basicConstraints=CA:FALSE");
    let version = "STILE_TLS_CERT: expected a certificate of X.509 version 3";
    fails(&mut with("STILE_TLS_CERT=old STILE_TLS_KEY=key"), version);
}
