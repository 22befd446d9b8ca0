//! Which IP addresses get a secret in clear text (SPEC.md 13.35).

use std::net::SocketAddr;

use crate::driver::plaintext::PlaintextRule;
use crate::machine::address::Address;

fn peers(ips: &[&str]) -> Vec<SocketAddr> {
    ips.iter().map(|ip| SocketAddr::new(ip.parse().unwrap(), 1)).collect()
}

#[test]
fn each_ip_address_of_a_name_is_judged() {
    let rule = PlaintextRule::default();
    let name = Address::parse(b"localhost:1").unwrap();
    let local = peers(&["127.0.1.1", "::1", "::ffff:127.0.0.1", "0.0.0.0", "::"]);
    assert_eq!(rule.allowed(&name, local.clone()).unwrap(), local);
    let both = peers(&["10.0.0.1", "::ffff:10.0.0.1", "fe80::1", "::1"]);
    assert_eq!(rule.allowed(&name, both).unwrap(), peers(&["::1"]));
    assert!(rule.allowed(&name, peers(&["10.0.0.1"])).is_err());
}
