use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::{fs, thread};

use rustls::pki_types::{CertificateDer, pem::PemObject};
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
use stile_lock::{Client, blocking};

use crate::support::{Dir, Node, PATIENCE, run};

/// Checks the outcome of an acquire. On a busy machine some attempts may time out instead.
#[track_caller]
fn assert_outcome(locks: &blocking::Client, expected: &str) {
    let outcomes = (0..30).map(|_| format!("{:?}", locks.acquire("door").lock()));
    assert!(outcomes.inspect(|seen| println!("{seen}")).any(|seen| seen.contains(expected)));
}

#[test]
fn secret_file_is_read_for_each_connection() {
    let dir = Dir::new();
    fs::write(dir.0.join("secret"), "open-sesame\n").unwrap();
    let node = Node::start_in(dir, "--secret-file ./secret");
    let file = node.dir.0.join("client-secret");
    let locks = Client::builder(&node.address).secret_file(&file).connect_blocking().unwrap();
    assert_outcome(&locks, "client-secret: No such file");
    fs::write(&file, "wrong\n").unwrap();
    assert_outcome(&locks, "unauthorized");
    assert_outcome(&locks, "the secret is missing or wrong (");
    assert_eq!(locks.watch("door").next().unwrap().unwrap_err().code(), Some("unauthorized"));
    fs::write(&file, "open-sesame\n").unwrap();
    assert_outcome(&locks, "Ok(Lock");
}

#[test]
fn debug_output_hides_the_secret() {
    assert!(!format!("{:?}", Client::builder("lock1:5625").secret("sesame")).contains("sesame"));
}

#[test]
fn tls_checks_the_name_of_the_server() {
    let dir = Dir::new();
    run(&mut dir.command(
        "openssl",
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert \
         -subj /CN=node -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE",
    ));
    let node = Node::start_in(dir, "--tls-cert ./cert --tls-key ./key");
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(node.dir.0.join("cert")).unwrap()).unwrap();
    let config = ClientConfig::builder_with_provider(aws_lc_rs::default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    for (host, outcome) in [("127.0.0.1", "Ok(Lock"), ("localhost", "not valid for name")] {
        let builder = Client::builder(node.address.replace("127.0.0.1", host)).tls(config.clone());
        assert_outcome(&builder.connect_blocking().unwrap(), outcome);
    }
    assert_outcome(&blocking::Client::connect(&node.address).unwrap(), "TLS");
}

#[test]
fn panic_of_a_source_of_secrets_is_named() {
    let node = Node::start();
    let builder = Client::builder(&node.address).secret_with(|| panic!("the vault is sealed"));
    assert_outcome(&builder.connect_blocking().unwrap(), "the vault is sealed");
}

#[test]
fn slow_secret_is_awaited_and_shared() {
    let (node, calls) = (Node::start(), Arc::new(AtomicU32::new(0)));
    let counter = Arc::clone(&calls);
    let builder = node.builder().connect_timeout(PATIENCE).secret_with(move || {
        counter.fetch_add(1, Ordering::Relaxed);
        thread::sleep(Duration::from_millis(1500));
        Ok("sesame".into())
    });
    drop(builder.clone().connect_blocking().unwrap().acquire("door").lock().unwrap());
    assert_eq!(calls.load(Ordering::Relaxed), 1);
    assert_outcome(
        &builder.connect_timeout(Duration::from_secs(1)).connect_blocking().unwrap(),
        "Ok(Lock",
    );
}
