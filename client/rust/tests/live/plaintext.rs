//! No secret in clear text beyond loopback (SPEC.md 13.35).

use std::time::Duration;

use stile_lock::{Client, Error, ErrorKind};

use crate::support::{HOUR, Node, PATIENCE};

/// The system refuses a TCP connection to a multicast address, so no packet leaves.
const FAR: &str = "224.0.0.1:5625";

#[track_caller]
fn assert_names_both_ways(error: &Error) {
    let text = error.to_string();
    assert_eq!(error.kind(), ErrorKind::NoConnection, "{text}");
    assert!(text.contains("use TLS, or") && text.contains("the option plaintext"), "{text}");
}

#[test]
fn calls_fail_at_once_if_every_address_is_refused() {
    let builder = Client::builder(FAR).secret("sesame").retry_for(HOUR);
    let locks = builder.connect_blocking().unwrap();
    assert_names_both_ways(&locks.acquire("door").wait(PATIENCE).lock().unwrap_err());
    assert_names_both_ways(&locks.watch("door").next().unwrap().unwrap_err());
    assert_names_both_ways(&locks.acquire("door").lead(|_| Ok::<_, Error>(())).unwrap_err());
}

#[test]
fn refused_address_is_skipped() {
    let node = Node::start();
    let builder = Client::builder(format!("{FAR},{}", node.address)).secret("sesame");
    let builder = builder.retry_for(PATIENCE).free_after_exit(Duration::ZERO);
    let locks = builder.connect_blocking().unwrap();
    assert_eq!(locks.acquire("door").lock().unwrap().key(), "door");
}

#[test]
fn plaintext_lets_the_client_dial() {
    let locks = Client::builder(FAR).secret("sesame").plaintext(true).connect_blocking().unwrap();
    let text = locks.acquire("door").lock().unwrap_err().to_string();
    assert!(text.contains("cannot connect to any server") && !text.contains("loopback"), "{text}");
}
