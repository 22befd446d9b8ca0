use std::path::{Path, PathBuf};
use std::process::{self, Command};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::{env, fs};

use stile_lock::blocking::Client;
use stile_lock::testing::{TestServer, TestServerBuilder};

pub const STILED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../bin/stiled");
/// The limit for anything that should happen at once.
pub const PATIENCE: Duration = Duration::from_secs(60);
/// A lease that does not end during a test.
pub const HOUR: Duration = Duration::from_hours(1);

/// A temporary directory.
pub struct Dir(pub PathBuf);

impl Dir {
    pub fn new() -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("stile-{}-{}", process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let path = env::temp_dir().join(name);
        fs::create_dir(&path).unwrap();
        Self(path)
    }

    /// Prepares a program that runs in the directory. Spaces separate the arguments.
    pub fn command(&self, program: impl AsRef<Path>, args: &str) -> Command {
        let mut command = Command::new(program.as_ref());
        command.args(args.split_whitespace()).current_dir(&self.0);
        // The shell of a user may have the variables of a real installation.
        for (name, _) in env::vars_os() {
            if name.as_encoded_bytes().starts_with(b"STILE_") {
                command.env_remove(name);
            }
        }
        command
    }
}

impl Drop for Dir {
    fn drop(&mut self) {
        _ = fs::remove_dir_all(&self.0);
    }
}

/// Runs a command that must succeed, and returns its output.
pub fn run(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Prepares the `stiled` of this repository.
pub fn test_server() -> TestServerBuilder {
    TestServer::builder().program(STILED)
}

pub struct Node {
    pub address: String,
    pub server: TestServer,
    pub dir: Dir,
}

impl Node {
    pub fn start() -> Self {
        Self::start_in(Dir::new(), "")
    }

    /// Spaces separate the flags. `./` stands for `dir`.
    pub fn start_in(dir: Dir, flags: &str) -> Self {
        let flag =
            |flag: &str| flag.strip_prefix("./").map_or(flag.into(), |name| dir.0.join(name));
        let server = test_server().flags(flags.split_whitespace().map(flag)).start().unwrap();
        Self { address: server.addresses().into(), server, dir }
    }

    /// Prepares a client that tolerates a busy machine.
    pub fn builder(&self) -> stile_lock::Builder {
        stile_lock::Client::builder(&self.address).retry_for(PATIENCE)
    }

    pub fn client(&self) -> Client {
        self.builder().connect_blocking().unwrap()
    }

    pub fn assert_released(&self, key: &str) {
        drop(self.client().acquire(key).wait(PATIENCE).lock().unwrap());
    }
}
