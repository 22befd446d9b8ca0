//! What a new user does: add the packaged crate to an empty project, and run its examples.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use stile_lock::ErrorKind;

use crate::support::{Dir, HOUR, Node, PATIENCE, run};

const PACKAGE: &str = concat!("stile-lock-", env!("CARGO_PKG_VERSION"));

/// The stand-in for all work. It lasts until the end of its input, which may give its exit status.
const SCRIPT: &str = "echo working; read -r status || sleep 0.05; exit ${status:-0}";
/// Runs the stand-in from async code.
const WORK: &str = r#"
    async fn work(_token: u64) -> Result<(), Box<dyn std::error::Error>> {
        let script = || std::process::Command::new("sh").arg("import-next-batch.sh").status();
        let status = tokio::task::spawn_blocking(script).await??;
        if status.success() { Ok(()) } else { Err(status.to_string().into()) }
    }"#;
/// What the README leaves out of a fragment.
const MAIN: &str = "
    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let locks = stile_lock::Builder::from_env().connect().await?;
        FRAGMENT
        Ok(())
    }";

/// Returns the only fenced block of the page that contains the phrase.
fn recipe(page: &str, phrase: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let text = fs::read_to_string(root.join(page)).unwrap();
    let blocks = text.split("\n```").skip(1).step_by(2);
    let found: Vec<_> = blocks.filter(|block| block.contains(phrase)).collect();
    assert_eq!(found.len(), 1, "{page} must have exactly one block with {phrase:?}");
    let (_language, code) = found[0].split_once('\n').unwrap();
    format!("{code}\n")
}

#[test]
fn readme_has_the_fenced_update_that_runs_against_postgres() {
    let tested = include_str!("../programs/sign.rs");
    assert_eq!(recipe("client/rust/README.md", "async fn sign"), tested);
}

#[test]
fn packaged_crate_runs_the_readme_and_the_example() {
    let node = Node::start();
    let dir = &node.dir;
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap();
    let cargo = |args: &str| {
        let mut cargo = dir.command(env!("CARGO"), args);
        // The same directory and profile let the project reuse compiled dependencies.
        cargo.env("CARGO_TARGET_DIR", target).env("CARGO_PROFILE_DEV_DEBUG", "false");
        cargo.env("CARGO_NET_OFFLINE", "true");
        cargo
    };
    run(cargo("package --allow-dirty --no-verify --manifest-path").arg(env!("CARGO_MANIFEST_PATH")));
    run(dir.command("tar", "-xzf").arg(target.join(format!("package/{PACKAGE}.crate"))));
    run(&mut cargo("init --name readme --vcs none"));
    run(&mut cargo(&format!("add --path {PACKAGE}")));
    run(&mut cargo("add tokio --features macros,rt-multi-thread,signal"));

    let (package, src) = (dir.0.join(PACKAGE), dir.0.join("src"));
    fs::write(src.join("main.rs"), recipe("client/rust/README.md", "src/main.rs")).unwrap();
    fs::create_dir(src.join("bin")).unwrap();
    let shutdown = recipe("client/rust/README.md", "src/bin/shutdown.rs");
    fs::write(src.join("bin/shutdown.rs"), shutdown).unwrap();
    fs::write(src.join("bin/hasty.rs"), include_str!("../programs/hasty.rs")).unwrap();
    fs::copy(package.join("examples/orders.rs"), src.join("bin/orders.rs")).unwrap();
    run(&mut cargo("build"));

    let orders = fs::read_to_string(package.join("examples/orders.rs")).unwrap();
    let orders = orders.replace("// The call to the carrier.", "work(0).await?;");
    fs::write(src.join("bin/carrier.rs"), orders + WORK).unwrap();
    let report = recipe("client/rust/README.md", "run_once(hour").replace("send_report", "work");
    fs::write(src.join("bin/report.rs"), MAIN.replace("FRAGMENT", &report) + WORK).unwrap();
    run(&mut cargo("build --features stile-lock/calendar --bin carrier --bin report"));

    let variables = [("STILE_ADDRS", &*node.address), ("STILE_RETRY_FOR", "1m")];
    let output = run(dir.command(target.join("debug/readme"), "").envs(variables));
    assert!(output.contains("holding orders/42 with token"), "{output}");

    let worker = || run(dir.command(target.join("debug/orders"), &node.address).arg("receipts"));
    let outputs =
        thread::scope(|scope| [(); 3].map(|()| scope.spawn(worker)).map(|w| w.join().unwrap()));
    assert_eq!(outputs.concat().lines().count(), 10, "{outputs:?}");

    thread::scope(|scope| {
        for signal in ["TERM", "INT"] {
            scope.spawn(move || check_signal(&target.join("debug/shutdown"), signal));
        }
        scope.spawn(|| check_bad_days(&target.join("debug/shutdown"), "import"));
        scope.spawn(|| check_bad_days(&target.join("debug/report"), "report"));
        scope.spawn(|| check_unrecorded_job(&target.join("debug/report")));
        scope.spawn(|| check_order_in_doubt(&target.join("debug/carrier")));
        for args in ["", "close", "exit", "exit close"] {
            scope.spawn(move || check_shutdown(&target.join("debug/hasty"), args));
        }
    });
}

struct Worker(Child);

impl Worker {
    fn start(node: &Node, program: &Path, args: &str) -> Self {
        Self::with_retry(node, program, args, "1m")
    }

    fn with_retry(node: &Node, program: &Path, args: &str, retry_for: &str) -> Self {
        let mut command = node.dir.command(program, args);
        command.env("STILE_ADDRS", &node.address).env("STILE_RETRY_FOR", retry_for);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        Self(command.spawn().unwrap())
    }

    fn await_work(&mut self) {
        let mut line = [0; 8];
        self.0.stdout.as_mut().unwrap().read_exact(&mut line).unwrap();
        assert_eq!(&line, b"working\n");
    }

    /// Gives the work its input, and returns the exit code, the rest of the output, and the errors.
    fn finish(mut self, input: &str) -> (Option<i32>, String, String) {
        self.0.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        wait_until(|| self.0.try_wait().unwrap().is_some());
        let output = io::read_to_string(self.0.stdout.take().unwrap()).unwrap();
        let errors = io::read_to_string(self.0.stderr.take().unwrap()).unwrap();
        (self.0.wait().unwrap().code(), output, errors)
    }

    fn assert_fails(self, input: &str, reason: &str) -> String {
        let (code, output, errors) = self.finish(input);
        assert!(code == Some(1) && errors.contains(reason), "{reason}: {code:?}, {errors}");
        output
    }

    fn terminate(&self) {
        self.signal("TERM");
    }

    fn signal(&self, name: &str) {
        run(Command::new("sh").args(["-c", &format!("kill -{name} {}", self.0.id())]));
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// Stops the program while its thread blocks on a pipe, and then while its child process runs.
fn check_shutdown(program: &Path, args: &str) {
    let node = Node::start_in(Dir::new(), "--default-lease=10m");
    let (dir, report) = (&node.dir, node.dir.0.join("report.txt"));
    run(&mut dir.command("mkfifo", "report.txt"));
    fs::write(dir.0.join("publish.sh"), "echo publishing; cat").unwrap();
    let assert_stays_held = || {
        thread::sleep(Duration::from_millis(200)); // On a slow machine, this can only miss a fault.
        assert!(node.server.is_held("report").unwrap(), "{args}");
    };
    for stops_in_child in [false, true] {
        let mut worker = Worker::start(&node, program, args);
        let pipe = open_when_read(&report);
        if !stops_in_child {
            worker.terminate();
            assert_stays_held();
        }
        drop(pipe);
        let mut lines = BufReader::new(worker.0.stdout.take().unwrap()).lines();
        assert_eq!(lines.next().unwrap().unwrap(), "publishing");
        if stops_in_child {
            worker.terminate();
        }
        assert_stays_held();
        drop(worker.0.stdin.take());
        assert!(worker.0.wait().unwrap().success(), "{args}");
        node.assert_released("report");
    }
}

/// The batch goes on until the end of its input, so the program must go on renewing its lock after
/// the signal. A second program gets the signal while it waits for the key.
fn check_signal(program: &Path, signal: &str) {
    let node = Node::start_in(Dir::new(), "--default-lease=2s");
    fs::write(node.dir.0.join("import-next-batch.sh"), "echo working; cat").unwrap();
    let (mut worker, rival) = (Worker::start(&node, program, ""), node.client());
    let mut lines = BufReader::new(worker.0.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "working");
    let waiting = Worker::start(&node, program, "");
    wait_until(|| rival.holder("import").unwrap().unwrap().waiting() > Some(0));
    waiting.signal(signal);
    assert_eq!(waiting.finish(""), (Some(0), String::new(), String::new()), "{signal}");

    worker.signal(signal);
    let refusal = rival.acquire("import").wait(Duration::from_millis(2500)).lock().unwrap_err();
    assert_eq!(refusal.kind(), ErrorKind::NotGranted);
    worker.signal(signal); // A second signal changes nothing.
    drop(worker.0.stdin.take());
    assert!(worker.0.wait().unwrap().success(), "{signal}");
    assert_eq!(lines.count(), 0, "a batch began after SIG{signal}");
    assert!(!node.server.is_held("import").unwrap());
}

fn node_for_script(flags: &str) -> Node {
    let node = Node::start_in(Dir::new(), flags);
    fs::write(node.dir.0.join("import-next-batch.sh"), SCRIPT).unwrap();
    node
}

/// The work fails, the lock is lost, the key is busy, and no node serves.
fn check_bad_days(program: &Path, key: &str) {
    let node = node_for_script("--default-lease=5s");
    let rival = node.client();

    let output = Worker::start(&node, program, "").assert_fails("3\n", "exit status: 3");
    assert_eq!(output, "working\n");
    assert!(!node.server.is_held(key).unwrap());

    let mut losing = Worker::start(&node, program, "");
    losing.await_work();
    node.server.break_lock(key).unwrap();
    let lock = rival.acquire(key).lease(HOUR).lock().unwrap();
    losing.assert_fails("", "LeaseLost");

    let mut waiting = Worker::start(&node, program, "");
    let is_queued = || rival.holder(key).unwrap().unwrap().waiting() > Some(0);
    wait_until(|| is_queued() || waiting.0.try_wait().unwrap().is_some());
    waiting.0.kill().unwrap();
    assert_eq!(waiting.finish("").1, "");
    lock.blocking_release().unwrap();

    node.server.close();
    let unserved = Worker::with_retry(&node, program, "", "100ms");
    assert_eq!(unserved.assert_fails("", "NoConnection"), "");
}

/// The node ends while the job runs, so nobody confirms the record.
fn check_unrecorded_job(program: &Path) {
    let node = node_for_script("--default-lease=5s");
    let mut worker = Worker::start(&node, program, "");
    worker.await_work();
    node.server.close();
    // On a slow machine the lock is lost first, which is reported too.
    let (_, _, errors) = worker.finish("");
    assert_ne!(errors, "");
}

/// A call that fails may have reached the carrier, so no later run repeats it.
fn check_order_in_doubt(program: &Path) {
    let node = node_for_script("");
    let start = || Worker::start(&node, program, &format!("{} receipts", node.address));
    assert_eq!(start().assert_fails("3\n", "exit status: 3"), "working\n");
    assert!(!node.server.is_held("orders/1").unwrap());
    assert_eq!(start().assert_fails("", "orders/1 may have been shipped"), "");

    fs::remove_file(node.dir.0.join("receipts/1.draft")).unwrap();
    let (code, output, _) = start().finish("");
    assert_eq!((code, output.matches("working").count()), (Some(0), 10));
}

fn wait_until(mut is_done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_done() {
        assert!(began.elapsed() < PATIENCE, "the program does not get on");
        thread::sleep(Duration::from_millis(20));
    }
}

/// Opens a named pipe for writing, which blocks until the program reads it.
fn open_when_read(pipe: &Path) -> fs::File {
    let (sender, opened) = std::sync::mpsc::channel();
    let pipe = pipe.to_owned();
    thread::spawn(move || sender.send(fs::File::create(pipe)));
    opened.recv_timeout(PATIENCE).unwrap().unwrap()
}
