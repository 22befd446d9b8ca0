//! What a new user does: add the packaged crate to an empty project, and run its examples.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{fs, thread};

use stile_lock::ErrorKind;

use crate::support::{Dir, Node, PATIENCE, run};

const PACKAGE: &str = concat!("stile-lock-", env!("CARGO_PKG_VERSION"));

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
    let readme = fs::read_to_string(package.join("README.md")).unwrap();
    let program = |name: &str| {
        let mut blocks = readme.split("```").filter_map(|block| block.strip_prefix("rust,no_run"));
        blocks.find(|block| block.contains(name)).unwrap()
    };
    fs::write(src.join("main.rs"), program("src/main.rs")).unwrap();
    fs::create_dir(src.join("bin")).unwrap();
    fs::write(src.join("bin/shutdown.rs"), program("src/bin/shutdown.rs")).unwrap();
    fs::write(src.join("bin/hasty.rs"), include_str!("../programs/hasty.rs")).unwrap();
    fs::copy(package.join("examples/orders.rs"), src.join("bin/orders.rs")).unwrap();
    run(&mut cargo("build"));

    let variables = [("STILE_ADDRS", &*node.address), ("STILE_RETRY_FOR", "1m")];
    let output = run(dir.command(target.join("debug/readme"), "").envs(variables));
    assert!(output.contains("holding orders/42 with token"), "{output}");

    let worker = || run(dir.command(target.join("debug/orders"), &node.address).arg("receipts"));
    let outputs =
        thread::scope(|scope| [(); 3].map(|()| scope.spawn(worker)).map(|w| w.join().unwrap()));
    assert_eq!(outputs.concat().lines().count(), 10, "{outputs:?}");

    thread::scope(|scope| {
        scope.spawn(|| check_work_that_outlasts_its_lease(&target.join("debug/shutdown")));
        for args in ["", "close", "exit", "exit close"] {
            scope.spawn(move || check_shutdown(&target.join("debug/hasty"), args));
        }
    });
}

struct Worker(Child);

impl Worker {
    fn start(node: &Node, program: &Path, args: &str) -> Self {
        let mut command = node.dir.command(program, args);
        command.env("STILE_ADDRS", &node.address).env("STILE_RETRY_FOR", "1m");
        Self(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap())
    }

    fn terminate(&self) {
        run(Command::new("sh").args(["-c", &format!("kill -TERM {}", self.0.id())]));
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

/// The batch goes on until the end of its input, so the program must go on renewing its lock.
fn check_work_that_outlasts_its_lease(program: &Path) {
    let node = Node::start_in(Dir::new(), "--default-lease=2s");
    fs::write(node.dir.0.join("import-next-batch.sh"), "echo working; cat").unwrap();
    let (mut worker, rival) = (Worker::start(&node, program, ""), node.client());
    let mut lines = BufReader::new(worker.0.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "working");
    worker.terminate();
    let refusal = rival.acquire("import").wait(Duration::from_millis(2500)).lock().unwrap_err();
    assert_eq!(refusal.kind(), ErrorKind::NotGranted);
    drop(worker.0.stdin.take());
    assert!(worker.0.wait().unwrap().success());
    assert!(!node.server.is_held("import").unwrap());
}

/// Opens a named pipe for writing, which blocks until the program reads it.
fn open_when_read(pipe: &Path) -> fs::File {
    let (sender, opened) = std::sync::mpsc::channel();
    let pipe = pipe.to_owned();
    thread::spawn(move || sender.send(fs::File::create(pipe)));
    opened.recv_timeout(PATIENCE).unwrap().unwrap()
}
