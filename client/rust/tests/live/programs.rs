//! What a new user does: add the packaged crate to an empty project, and run its examples.

use std::path::Path;
use std::{fs, thread};

use crate::support::{Node, run};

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
    run(&mut cargo("add tokio --features macros,rt-multi-thread"));

    let (package, src) = (dir.0.join(PACKAGE), dir.0.join("src"));
    let readme = fs::read_to_string(package.join("README.md")).unwrap();
    let program = readme.split("```").find_map(|block| block.strip_prefix("rust,no_run")).unwrap();
    fs::write(src.join("main.rs"), program).unwrap();
    fs::create_dir(src.join("bin")).unwrap();
    fs::copy(package.join("examples/orders.rs"), src.join("bin/orders.rs")).unwrap();
    run(&mut cargo("build"));

    let output =
        run(dir.command(target.join("debug/readme"), "").env("STILE_ADDRS", &node.address));
    assert!(output.contains("holding orders/42 with token"), "{output}");

    let worker = || run(dir.command(target.join("debug/orders"), &node.address).arg("receipts"));
    let outputs =
        thread::scope(|scope| [(); 3].map(|()| scope.spawn(worker)).map(|w| w.join().unwrap()));
    assert_eq!(outputs.concat().lines().count(), 10, "{outputs:?}");
}
