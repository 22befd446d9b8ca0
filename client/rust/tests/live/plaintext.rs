//! No secret in clear text beyond loopback (SPEC.md 13.35).

use std::io::{self, BufRead, BufReader};
use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

use stile_lock::{Client, Error, ErrorKind};

use crate::support::{HOUR, Node, PATIENCE, run};

/// Listens on an address of this machine that is not loopback.
fn listen_far() -> (TcpListener, String) {
    let ips = run(Command::new("hostname").arg("-I"));
    let ip = ips.split_whitespace().next().expect("an address beyond loopback");
    let listener = TcpListener::bind((ip, 0)).unwrap();
    listener.set_nonblocking(true).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

#[track_caller]
fn assert_not_dialled(listener: &TcpListener) {
    assert_eq!(listener.accept().unwrap_err().kind(), io::ErrorKind::WouldBlock);
}

#[track_caller]
fn assert_names_both_ways(error: &Error) {
    let text = error.to_string();
    assert_eq!(error.kind(), ErrorKind::NoConnection, "{text}");
    assert!(text.contains("use TLS, or") && text.contains("the option plaintext"), "{text}");
}

#[test]
fn calls_fail_at_once_if_every_address_is_refused() {
    let (far, address) = listen_far();
    let builder = Client::builder(&address).secret("sesame").retry_for(HOUR);
    let locks = builder.connect_blocking().unwrap();
    assert_names_both_ways(&locks.acquire("door").wait(PATIENCE).lock().unwrap_err());
    assert_names_both_ways(&locks.watch("door").next().unwrap().unwrap_err());
    assert_names_both_ways(&locks.acquire("door").lead(|_| Ok::<_, Error>(())).unwrap_err());
    assert_not_dialled(&far);
}

#[test]
fn refused_address_is_skipped() {
    let (far, address) = listen_far();
    let node = Node::start();
    let builder = Client::builder(format!("{address},{}", node.address)).secret("sesame");
    let builder = builder.retry_for(PATIENCE).free_after_exit(Duration::ZERO);
    let locks = builder.connect_blocking().unwrap();
    drop(locks.acquire("door").lock().unwrap());
    assert_not_dialled(&far);
}

#[test]
fn plaintext_sends_the_secret() {
    let (far, address) = listen_far();
    far.set_nonblocking(false).unwrap();
    let reader = std::thread::spawn(move || {
        let (peer, _) = far.accept().unwrap();
        BufReader::new(peer).lines().next().unwrap().unwrap()
    });
    let builder = Client::builder(&address).secret("sesame").name("me").plaintext(true);
    let _locks = builder.connect_blocking().unwrap();
    assert_eq!(reader.join().unwrap(), "H 1 me sesame");
}
