//! Settings from variables, and addresses without a port.

use std::time::Duration;

use super::{Dice, ms};
use crate::builder::parse_addresses;
use crate::environment::parse_duration;
use crate::{Builder, ErrorKind};

#[test]
fn host_without_a_port_means_5625() {
    let addresses = parse_addresses("Lock1, 10.0.0.1,[::1],::1,fe80::1:80,lock2:80").unwrap();
    assert_eq!(
        addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "),
        "lock1:5625 10.0.0.1:5625 [::1]:5625 [::1]:5625 [fe80::1:80]:5625 lock2:80"
    );
    for wrong in ["", "5625", ":5625", "lock1:", "lock1:0", "lock1:x", "[::1", "a b", "a,,b"] {
        assert!(parse_addresses(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn durations_are_those_of_go() {
    let right = [("0", 0), ("500ms", 500), ("1m30s", 90_000), ("1.5h", 5_400_000), ("+.3s", 300)];
    for (text, millis) in right {
        assert_eq!(parse_duration(text), Some(ms(millis)), "{text}");
    }
    for wrong in ["", "10", "s", "-1s", "1d", "1 s", "1s2", "1..s", "1e3s", "9999999h"] {
        assert_eq!(parse_duration(wrong), None, "{wrong}");
    }
}

#[test]
fn random_text_is_refused_or_survives_a_round_trip() {
    let (mut dice, mut parsed) = (Dice(1), 0);
    let pieces = ["0", "7", "12", ".", "+", "-", "s", "m", "h", "µ", "n", ":", "[", "]", ",", " "];
    for _ in 0..20_000 {
        let text: String = (0..dice.roll(7)).map(|_| pieces[dice.roll(16) as usize]).collect();
        if let Some(duration) = parse_duration(&text).filter(|&d| d < Duration::from_hours(2000)) {
            assert_eq!(parse_duration(&format!("{}ns", duration.as_nanos())), Some(duration));
            parsed += 1;
        }
        for address in parse_addresses(&text).into_iter().flatten() {
            assert_eq!(parse_addresses(&address.to_string()).unwrap(), [address]);
        }
    }
    assert!(parsed > 100, "{parsed}");
}

#[tokio::test]
async fn wrong_variable_is_named_and_a_secret_is_not() {
    for (name, value, advice) in [
        ("STILE_SECRET", "sesame", "STILE_SECRET_FILE"),
        ("STILE_ADRS", "sesame", "STILE_ADDRS"),
        ("STILE_ADDRESS", "", "STILE_ADDRS"),
        ("STILE_ADDRS", "", "empty"),
        ("STILE_ADDRS", " ", "empty"),
        ("STILE_ADDRS", "lock1:x", "host:port"),
        ("STILE_SECRET_FILE", "sesame", "path of a readable file"),
        ("STILE_SECRET_FILE", " ", "empty"),
        ("STILE_SECRET_FILE", concat!(env!("CARGO_MANIFEST_DIR"), "/LICENSE"), "has a space"),
        ("STILE_SECRET_FILE", env!("CARGO_MANIFEST_DIR"), "file: "),
        ("STILE_NAME", "two words", "without spaces"),
        ("STILE_RETRY_FOR", "10", "with a unit"),
        ("STILE_PLAINTEXT", "maybe", "expected true"),
        ("STILE_TLS", "maybe", "expected true"),
        #[cfg(not(feature = "tls"))]
        ("STILE_TLS", "On", "feature"),
        #[cfg(not(feature = "tls"))]
        ("STILE_TLS", "1", "feature"),
        ("STILE_TLS_CA", "", "TLS"),
    ] {
        let error =
            Builder::from_variables([(name.into(), value.into())]).connect().await.unwrap_err();
        let text = error.to_string();
        assert_eq!(error.kind(), ErrorKind::InvalidInput);
        assert!(
            text.starts_with(name) && text.contains(advice) && !text.contains("sesame"),
            "{text}"
        );
    }
}
