//! The machine is pure, and the driver does not depend on the API.

use std::fs;
use std::path::Path;

const PURE: &str = "machine error Error event Event EventKind";
/// The standard library's I/O, threads and clocks, and the crates and macros that use them.
const IMPURE: &str = "tokio getrandom hostname jiff thread Condvar mpsc process fs env \
    Instant SystemTime UNIX_EPOCH TcpStream TcpListener UdpSocket ToSocketAddrs os \
    stdin stdout stderr println! eprintln! log! error! warn! info! debug! trace!";

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_' && c != '!')
}

/// Checks that a file or folder uses only the `allowed` items of the crate, and no `banned` word.
fn check(path: &Path, allowed: &str, banned: &str) {
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            check(&entry.unwrap().path(), allowed, banned);
        }
        return;
    }
    let source = fs::read_to_string(path).unwrap();
    for line in source.lines() {
        let without_strings: String = line.split('"').step_by(2).collect();
        let code = without_strings.split("//").next().unwrap();
        for rest in code.split("crate::").skip(1) {
            let item = words(rest).next().unwrap();
            assert!(allowed.split(' ').any(|name| name == item), "{path:?}: {line}");
        }
        for name in banned.split_whitespace() {
            assert!(words(code).all(|word| word != name), "{path:?}: {line}");
        }
        let way_out = if path.ends_with("mod.rs") { "super::" } else { "super::super" };
        assert!(!code.contains(way_out), "{path:?}: {line}");
    }
}

#[test]
fn machine_has_no_io_no_thread_and_no_clock() {
    for path in ["src/machine", "src/error.rs", "src/event.rs"] {
        check(Path::new(path), PURE, IMPURE);
    }
}

#[test]
fn driver_knows_only_plain_values_of_the_api() {
    for path in ["src/driver", "src/logging.rs"] {
        check(Path::new(path), &format!("{PURE} driver logging"), "");
    }
}
