//! Runtimes that are blocked, gone, or on another thread.

use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::Duration;

use stile_lock::{Builder, ErrorKind, EventKind, Lock};
use tokio::runtime::{self, Runtime};
use tokio::sync::oneshot;

use crate::support::{HOUR, Node, PATIENCE};

/// Returns a runtime that stands still outside `block_on`.
fn single_threaded() -> Runtime {
    runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

fn setups(node: &Node) -> [(Runtime, Builder); 3] {
    let task = node.builder().dedicated_thread(false);
    [
        (single_threaded(), node.builder()),
        (single_threaded(), task.clone()),
        (Runtime::new().unwrap(), task),
    ]
}

fn lock_on(runtime: &Runtime, builder: Builder) -> Lock {
    runtime.block_on(async { builder.connect().await?.acquire("door").lease(HOUR).await }).unwrap()
}

#[test]
fn any_thread_may_drop_the_guard() {
    let (node, runtime) = (Node::start(), Runtime::new().unwrap());
    let lock = lock_on(&runtime, node.builder());
    thread::spawn(|| drop(lock)).join().unwrap();
    node.assert_released("door");
}

#[test]
fn guard_dropped_at_the_end_of_main_is_released() {
    let node = Node::start();
    for (runtime, builder) in setups(&node) {
        drop(lock_on(&runtime, builder));
        drop(runtime);
        node.assert_released("door");
    }
}

/// The lookup of a name runs in the same way as a source of secrets.
#[test]
fn runtime_ends_while_a_dial_hangs() {
    let node = Node::start();
    for (runtime, builder) in setups(&node) {
        let (begins, begun) = oneshot::channel();
        let (_ends, ended) = mpsc::channel::<()>();
        let hang = Mutex::new(Some((begins, ended)));
        let builder = builder.secret_with(move || {
            if let Some((begins, ended)) = hang.lock().unwrap().take() {
                begins.send(runtime::Handle::try_current().is_ok()).unwrap();
                _ = ended.recv();
            }
            Ok("sesame".into())
        });
        runtime.spawn(async move { builder.connect().await });
        assert!(runtime.block_on(begun).unwrap(), "the source of secrets has no runtime");
        let (drops, dropped) = mpsc::channel();
        thread::spawn(move || {
            drop(runtime);
            drops.send(())
        });
        dropped.recv_timeout(PATIENCE).expect("the runtime waits for the dial");
    }
}

#[test]
fn guards_of_spawned_tasks_are_released_at_shutdown() {
    let node = Node::start();
    for (runtime, builder) in setups(&node) {
        let locks = runtime.block_on(builder.connect()).unwrap();
        let keys: Vec<_> = (0..16).map(|i| format!("door/{i}")).collect();
        for key in &keys {
            let lock = runtime.block_on(locks.acquire(key).lease(HOUR).into_future()).unwrap();
            runtime.spawn(async move { (lock, std::future::pending::<()>().await) });
        }
        drop(runtime);
        keys.iter().for_each(|key| node.assert_released(key));
    }
}

#[test]
fn guard_that_outlives_its_runtime_is_lost() {
    let node = Node::start();
    let lock = lock_on(&single_threaded(), node.builder().dedicated_thread(false));
    assert!(!lock.is_held());
    assert_eq!(lock.blocking_keep(HOUR).unwrap_err().kind(), ErrorKind::Closed);
    drop(lock);
}

#[test]
fn client_renews_while_the_runtime_stands_still() {
    let (node, runtime) = (Node::start(), single_threaded());
    let lock = lock_on(&runtime, node.builder());
    lock.blocking_keep(std::time::Duration::from_secs(12)).unwrap();
    let first_end = lock.expires();
    while lock.expires() == first_end {
        thread::sleep(lock.lease() / 100);
    }
    drop(runtime);
    lock.blocking_release().unwrap();
}

#[tokio::test(start_paused = true)]
async fn paused_clock_of_the_runtime_ends_no_lease() -> stile_lock::Result<()> {
    let node = Node::start();
    let locks = node.builder().connect().await?;
    let work = async |lock: &Lock| {
        tokio::time::sleep(HOUR * 24).await;
        lock.keep(HOUR).await
    };
    locks.acquire("door").lease(HOUR).run(work).await
}

#[test]
fn try_finds_a_key_free_that_was_just_dropped() {
    let node = Node::start();
    let mut key = 0;
    for (runtime, builder) in setups(&node) {
        runtime.block_on(async {
            let (locks, mut answered) = (builder.connect().await.unwrap(), 0);
            while answered < 1000 {
                match locks.acquire(format!("door/{key}")).if_free().await {
                    // A try that got no answer in its 200 ms may hold its key until the cancel arrives.
                    Err(error) if error.kind() == ErrorKind::Unanswered => key += 1,
                    lock => answered += lock.unwrap().map(|_| 1).expect("the key is free"),
                }
            }
            locks.close().await;
        });
    }
}

/// The client's own runtime runs on the thread that renews, or on that of a blocking caller.
#[test]
fn task_of_a_hook_runs_on_the_programs_runtime() {
    let node = Node::start();
    let runtime = runtime::Builder::new_multi_thread().thread_name("program").build().unwrap();
    let (sender, threads) = mpsc::channel();
    let builder = node.builder().on_event(move |event| {
        if event.kind == EventKind::Loss {
            let sender = sender.clone();
            tokio::spawn(async move { sender.send(thread::current().name().map(String::from)) });
        }
    });
    let locks = runtime.block_on(builder.connect()).unwrap();
    let request = locks.acquire("door").max_hold(Duration::from_secs(1));
    let _lock = runtime.block_on(request.into_future());
    assert_eq!(threads.recv_timeout(PATIENCE).unwrap().as_deref(), Some("program"));
}
