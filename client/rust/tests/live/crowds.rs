//! Clients with many callers, whose calls go through the inbox.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use std::{env, thread};

use stile_lock::{Client, ErrorKind, EventKind, Lock, Result};
use tokio::runtime::{self, Runtime};
use tokio::task::{JoinSet, yield_now};
use tokio::time::timeout;

use crate::support::{Dir, HOUR, Node, PATIENCE, run};

unsafe extern "C" {
    fn fork() -> i32;
    safe fn alarm(seconds: u32) -> u32;
    safe fn waitpid(pid: i32, status: &mut i32, options: i32) -> i32;
    safe fn _exit(status: i32) -> !;
}

fn poll<F: Future>(future: &mut Pin<Box<F>>) -> Poll<F::Output> {
    future.as_mut().poll(&mut Context::from_waker(Waker::noop()))
}

fn start<F: IntoFuture>(call: F) -> Pin<Box<F::IntoFuture>> {
    let mut call = Box::pin(call.into_future());
    assert!(poll(&mut call).is_pending());
    call
}

/// Returns a client whose driver runs only inside of `block_on`.
fn client_on_runtime(node: &Node) -> (Client, Runtime) {
    let runtime = runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let locks = runtime.block_on(node.builder().dedicated_thread(false).connect()).unwrap();
    (locks, runtime)
}

/// Starts so many calls that the next ones are left to the driver.
fn crowd(locks: &Client) -> impl Sized + use<> {
    [1, 2, 3].map(|n| start(locks.acquire(format!("crowd/{n}"))))
}

#[test]
fn threads_exclude_each_other_and_each_hears_of_its_own_holds() {
    thread_local!(static HOLDS: Cell<u32> = const { Cell::new(0) });
    let node = Node::start();
    for fast_release in [false, true] {
        let builder = node.builder().fast_release(fast_release).on_event(|event| {
            HOLDS.set(HOLDS.get() + u32::from(event.kind == EventKind::Hold));
        });
        let locks = builder.connect_blocking().unwrap();
        let holder = AtomicU64::new(0);
        let work = |lock: &Lock| {
            let previous = holder.swap(lock.token(), Ordering::SeqCst);
            assert!(previous < lock.token());
            thread::yield_now();
            assert_eq!(holder.load(Ordering::SeqCst), lock.token());
            Result::<()>::Ok(())
        };
        let caller = |number: u32| {
            let own = locks.acquire(format!("own/{fast_release}/{number}")).wait(PATIENCE);
            for round in 1..=50 {
                own.clone().run(|_| Result::<()>::Ok(())).unwrap();
                locks.acquire("door").wait(PATIENCE).run(work).unwrap();
                assert_eq!(HOLDS.get(), 2 * round);
            }
        };
        thread::scope(|scope| (0..16).for_each(|number| _ = scope.spawn(move || caller(number))));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn closing_amid_busy_callers_ends_all_and_leaves_no_lock() {
    async fn repeat(locks: Client, key: String) -> Result<()> {
        loop {
            let work = async |_: &Lock| {
                yield_now().await;
                Result::<()>::Ok(())
            };
            locks.acquire(&key).lease(HOUR).run(work).await?;
        }
    }
    let node = Node::start();
    let observer = node.builder().connect().await.unwrap();
    for round in 0..10 {
        let locks = node.builder().fast_release(round % 2 == 0).connect().await.unwrap();
        let keys = || (0..32).map(|n| format!("door/{round}/{n}"));
        let callers: JoinSet<_> = keys().map(|key| repeat(locks.clone(), key)).collect();
        tokio::time::sleep(Duration::from_millis(10 + round)).await;
        locks.close().await;
        for result in timeout(PATIENCE, callers.join_all()).await.unwrap() {
            assert_eq!(result.unwrap_err().kind(), ErrorKind::Closed);
        }
        drop(observer.acquire_all(keys()).wait(PATIENCE).await.unwrap());
    }
}

#[test]
fn release_in_the_inbox_goes_out_when_the_runtime_ends() {
    let node = Node::start();
    let (locks, runtime) = client_on_runtime(&node);
    let lock = runtime.block_on(locks.acquire("door").lease(HOUR).into_future()).unwrap();
    let _crowd = crowd(&locks);
    let mut release = start(lock.release());
    drop(runtime);
    assert!(poll(&mut Box::pin(locks.acquire("late").into_future())).is_ready());
    assert!(poll(&mut release).is_ready());
    node.assert_released("door");
}

/// It has a process of its own, because a child would inherit the sockets of other tests.
#[test]
#[ignore = "it is a part of another test"]
fn forking_program() {
    let node = Node::start();
    let (locks, runtime) = client_on_runtime(&node);
    let lock = runtime.block_on(locks.acquire("held").lease(HOUR).into_future()).unwrap();
    let _crowd = crowd(&locks);
    let release = start(lock.release());
    let mut acquire = start(locks.acquire("free"));
    // SAFETY: no other thread uses the client, and the alarm ends a child that hangs.
    let child = unsafe { fork() };
    if child == 0 {
        alarm(60);
        let checked = catch_unwind(AssertUnwindSafe(|| {
            let refused = poll(&mut Box::pin(locks.acquire("child").into_future()));
            assert!(format!("{refused:?}").contains("after a fork"), "{refused:?}");
            assert!(matches!(poll(&mut acquire), Poll::Ready(Err(_))));
            drop((release, acquire));
        }));
        _exit(checked.is_err().into());
    }
    let mut status = -1;
    waitpid(child, &mut status, 0);
    assert_eq!(status, 0);
    assert!(node.server.is_held("held").unwrap());
    assert!(!node.server.is_held("free").unwrap());
    runtime.block_on(release).unwrap();
    assert!(runtime.block_on(acquire).unwrap().is_held());
}

#[test]
fn child_of_a_fork_sends_nothing_from_the_inbox_of_its_parent() {
    let program = env::current_exe().unwrap();
    let output =
        run(&mut Dir::new().command(program, "--ignored --nocapture crowds::forking_program"));
    assert!(output.contains("1 passed"), "{output}");
}
