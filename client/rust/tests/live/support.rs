use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{self, Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::{env, fs, thread};

use stile_lock::blocking::Client;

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

/// A server process, which stops when this is dropped.
pub struct Server(Child);

impl Server {
    /// Waits until the server logs `marker`, and also returns the rest of that line.
    pub fn start(command: &mut Command, marker: &'static str) -> (Self, String) {
        let child = command.stderr(Stdio::piped()).spawn();
        let mut server = Self(child.unwrap_or_else(|error| panic!("{command:?}: {error}")));
        let log = BufReader::new(server.0.stderr.take().unwrap());
        let (sender, ready) = std::sync::mpsc::channel();
        thread::spawn(move || {
            for line in log.lines().map_while(Result::ok) {
                println!("{line}");
                if let Some((_, rest)) = line.split_once(marker) {
                    _ = sender.send(rest.to_owned());
                }
            }
        });
        (server, ready.recv_timeout(PATIENCE).expect("the server did not start"))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Unlike SIGKILL, this lets PostgreSQL stop its children.
        _ = Command::new("sh").arg("-c").arg(format!("kill -INT {}", self.0.id())).status();
        _ = self.0.wait();
    }
}

pub struct Node {
    pub address: String,
    _server: Server,
    pub dir: Dir,
}

impl Node {
    pub fn start() -> Self {
        Self::start_in(Dir::new(), "")
    }

    pub fn start_in(dir: Dir, flags: &str) -> Self {
        let stiled = concat!(env!("CARGO_MANIFEST_DIR"), "/../../bin/stiled");
        let args = format!("--listen 127.0.0.1:0 --admin=off --state-dir state {flags}");
        let (server, rest) = Server::start(&mut dir.command(stiled, &args), " listen=");
        Self { address: rest.split(' ').next().unwrap().into(), _server: server, dir }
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
