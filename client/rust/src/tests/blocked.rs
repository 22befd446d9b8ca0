//! A logger or a hook that hangs stops no renewal and hides no loss (SPEC.md 13.34).

use std::sync::{Arc, Mutex, OnceLock, Weak, mpsc};
use std::task::{Context, Wake, Waker};
use std::thread;
use std::time::Instant;

use log::Level;
use tokio::time::{sleep, timeout};

use super::cluster::{ADDRESSES, Cluster};
use super::warnings::warnings;
use super::{HOUR, ms, takes, threads};
use crate::driver::log::Reports;
use crate::driver::queue::Queue;
use crate::driver::shared::Shared;
use crate::release::end_block;
use crate::{Client, EventKind, Result};

#[tokio::test(start_paused = true)]
async fn loss_is_reported_before_the_log_and_the_hook_hear_of_it() {
    let (cluster, _) = Cluster::start().await;
    let heard = Arc::new(Mutex::new(Vec::new()));
    let kinds = Arc::clone(&heard);
    let builder = Client::builder(ADDRESSES).on_event(move |e| kinds.lock().unwrap().push(e.kind));
    threads::block();
    let client = cluster.connect(builder).await;
    let lock = client.acquire("door").lease(ms(3000)).await.unwrap();
    warnings();
    cluster.state().table.break_lock("door");
    takes(1000, lock.lost()).await;
    assert_eq!((warnings().len(), heard.lock().unwrap().len()), (0, 1));
    threads::unblock();
    assert_eq!(warnings(), ["lock \"door\": lost: the server has ended it"]);
    assert_eq!(*heard.lock().unwrap(), [EventKind::Wait, EventKind::Loss, EventKind::Hold]);
}

#[tokio::test(start_paused = true)]
async fn release_is_written_before_its_caller_runs_the_hook() {
    let (cluster, _) = Cluster::start().await;
    let shared = Arc::new(OnceLock::<Weak<Shared>>::new());
    let (own, (sender, has_output)) = (Arc::clone(&shared), mpsc::channel());
    let builder = Client::builder(ADDRESSES).on_event(move |event| {
        if event.kind == EventKind::Hold {
            sender.send(own.wait().upgrade().unwrap().lock().machine.has_output()).unwrap();
        }
    });
    let client = cluster.connect(builder).await;
    shared.get_or_init(|| Arc::downgrade(client.shared()));
    drop(client.acquire("door").await.unwrap());
    assert_eq!(has_output.try_recv(), Ok(false));
}

#[tokio::test(start_paused = true)]
async fn waker_that_panics_hides_no_loss_and_stops_no_renewal() {
    struct Panics;
    impl Wake for Panics {
        fn wake(self: Arc<Self>) {
            panic!("on purpose");
        }
    }
    let (cluster, client) = Cluster::start().await;
    let lock = client.acquire("door").lease(ms(3000)).await.unwrap();
    let other = client.acquire("gate").lease(ms(3000)).await.unwrap();
    let (mut lost, waker) = (Box::pin(lock.lost()), Waker::from(Arc::new(Panics)));
    assert!(lost.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
    cluster.state().table.break_lock("door");
    takes(1000, lock.lost()).await;
    sleep(ms(9000)).await;
    assert!(other.is_held());
}

#[tokio::test(start_paused = true)]
async fn failed_fast_release_leaves_its_warning_to_a_caller_that_waits_or_goes() {
    let (cluster, _) = Cluster::start().await;
    let client = cluster.connect(Client::builder(ADDRESSES).fast_release(true)).await;
    for is_cancelled in [false, true] {
        // The release of a resumed lock has several steps, so its caller waits.
        let (key, token) = client.acquire("door").await.unwrap().detach().unwrap();
        let mut locks = [client.acquire(key).resume(token).await.unwrap()];
        cluster.state().table.break_lock("door");
        warnings();
        let mut block = Box::pin(end_block(Result::<()>::Ok(()), &mut locks));
        assert!(block.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        sleep(ms(100)).await;
        assert!(warnings().is_empty());
        if is_cancelled {
            drop(block);
        } else {
            block.await.unwrap();
        }
        assert_eq!(warnings(), ["release \"door\": the lock was not held any more"]);
    }
}

#[test]
fn full_log_keeps_its_order_and_counts_what_it_drops() {
    let reports = Reports::new(None);
    warnings();
    threads::block();
    reports.start(threads::spawn).unwrap();
    (0..1007).for_each(|line| reports.queue_line(Level::Warn, line.to_string()));
    threads::unblock();
    reports.queue_line(Level::Warn, "later".into());
    let mut expected: Vec<_> = (0..1000).map(|line| line.to_string()).collect();
    expected.push("log lines were dropped, because the log was blocked: 7".into());
    expected.push("later".into());
    assert_eq!(warnings(), expected);
}

#[test]
fn queue_outlasts_a_hang_and_a_panic_and_leaves_no_thread() {
    let (go_on, gate) = mpsc::channel();
    let (sender, handled) = mpsc::channel();
    let queue = Queue::new();
    queue.push(move || gate.recv().unwrap());
    queue.push(|| panic!("on purpose"));
    thread::scope(|scope| {
        scope.spawn(|| queue.serve());
        // Only one wait is in vain.
        queue.drain(thread::current().id(), Instant::now() + ms(10));
        queue.drain(thread::current().id(), Instant::now() + HOUR);
        queue.close();
        queue.push(move || sender.send("last").unwrap());
        let early = handled.try_recv();
        go_on.send(()).unwrap();
        assert!(early.is_err());
    });
    assert_eq!(Vec::from_iter(handled), ["last"]);
}

#[test]
fn queue_that_has_caught_up_is_waited_for_again() {
    let queue = Queue::new();
    queue.push(|| ());
    queue.drain(thread::current().id(), Instant::now());
    thread::scope(|scope| {
        scope.spawn(|| queue.serve());
        while queue.pending() > 0 {
            thread::yield_now();
        }
        queue.push(|| thread::sleep(ms(100)));
        queue.drain(thread::current().id(), Instant::now() + HOUR);
        queue.close();
        assert_eq!(queue.pending(), 0);
    });
}

#[test]
fn closing_waits_although_a_release_has_waited_in_vain() {
    let queue = Queue::new();
    queue.push(|| thread::sleep(ms(100)));
    queue.drain(thread::current().id(), Instant::now());
    queue.close();
    thread::scope(|scope| {
        scope.spawn(|| queue.serve());
        queue.drain(thread::current().id(), Instant::now() + HOUR);
        assert_eq!(queue.pending(), 0);
    });
}

#[test]
fn job_does_not_wait_for_its_own_queue() {
    let queue = Queue::new();
    let own = Arc::clone(&queue);
    queue.push(move || own.drain(thread::current().id(), Instant::now() + HOUR));
    queue.close();
    queue.serve();
}

#[test]
fn wait_for_the_log_depends_on_no_future_that_is_not_polled() {
    let reports = Reports::new(None);
    warnings();
    threads::block();
    reports.start(threads::spawn).unwrap();
    reports.queue_line(Level::Warn, "blocked".into());
    let mut unpolled: Vec<_> = (0..100).map(|_| Box::pin(reports.drained())).collect();
    for wait in &mut unpolled {
        _ = wait.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let log_goes_on = async { threads::unblock() };
    let wait = async { tokio::join!(biased; timeout(ms(20_000), reports.drained()), log_goes_on) };
    assert_eq!(runtime.block_on(wait), (Ok(()), ()));
}
