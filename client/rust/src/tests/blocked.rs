//! A logger or a hook that hangs stops no renewal and hides no loss (SPEC.md 13.34).

use std::sync::{Arc, Mutex, OnceLock, Weak, mpsc};
use std::task::{Context, Wake, Waker};
use std::time::Instant;

use log::Level;
use tokio::time::sleep;

use super::cluster::{ADDRESSES, Cluster};
use super::warnings::warnings;
use super::{HOUR, ms, takes, threads};
use crate::logging::Log;
use crate::queue::{Queue, spawn_thread};
use crate::shared::Shared;
use crate::{Client, EventKind};

#[tokio::test(start_paused = true)]
async fn loss_is_reported_before_the_log_and_the_hook_hear_of_it() {
    let (cluster, _) = Cluster::start().await;
    let heard = Arc::new(Mutex::new(Vec::new()));
    let kinds = Arc::clone(&heard);
    let builder = Client::builder(ADDRESSES).on_event(move |e| kinds.lock().unwrap().push(e.kind));
    let client = cluster.connect(builder).await;
    let lock = client.acquire("door").lease(ms(3000)).await.unwrap();
    warnings();
    threads::block();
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

#[test]
fn full_log_keeps_its_order_and_counts_what_it_drops() {
    let log = Log::new(threads::spawn);
    warnings();
    threads::block();
    (0..1007).for_each(|line| log.push(Level::Warn, line.to_string()));
    threads::unblock();
    log.push(Level::Warn, "later".into());
    let mut expected: Vec<_> = (0..1000).map(|line| line.to_string()).collect();
    expected.push("log lines were dropped, because the log was blocked: 7".into());
    expected.push("later".into());
    assert_eq!(warnings(), expected);
}

#[tokio::test]
async fn queue_outlasts_a_hang_and_a_panic_and_leaves_no_thread() {
    let (go_on, gate) = mpsc::channel();
    let (sender, handled) = mpsc::channel();
    let gate = Mutex::new(gate);
    let queue = Queue::new("test", spawn_thread, move |item| match item {
        "hangs" => gate.lock().unwrap().recv().unwrap(),
        "panics" => panic!("on purpose"),
        _ => sender.send(item).unwrap(),
    });
    queue.push(|items| items.extend(["hangs", "panics", "last"]));
    assert_eq!(queue.handle_here("overtakes"), Some("overtakes"));
    // Both waits end when one item has taken a second.
    if let Some(waited) = queue.when_handled(Instant::now() + HOUR) {
        _ = waited.await;
    }
    queue.block_until_handled(Instant::now() + HOUR);
    go_on.send(()).unwrap();
    // The channel ends with the queue, which each thread keeps alive.
    drop(queue);
    assert_eq!(Vec::from_iter(handled), ["last"]);
}
