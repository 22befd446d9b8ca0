use std::cell::OnceCell;
use std::sync::{Barrier, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use stile_lock::blocking::Client;
use stile_lock::{ErrorKind, Lock, Outcome, Period, Result};

use crate::support::{Dir, HOUR, Node, PATIENCE, test_server};

#[test]
fn threads_exclude_each_other() {
    let node = Node::start();
    let (locks, tokens) = (node.client(), Mutex::new(Vec::new()));
    let work = |lock: &Lock| {
        let mut tokens = tokens.try_lock().expect("two holders");
        tokens.push(lock.token());
        lock.blocking_keep(HOUR)
    };
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| (0..25).for_each(|_| locks.acquire("door").run(work).unwrap()));
        }
    });
    let tokens = tokens.into_inner().unwrap();
    assert!(tokens.len() == 200 && tokens.is_sorted_by(|a, b| a < b));
}

#[test]
fn third_caller_finds_two_permits_taken() -> Result<()> {
    let node = Node::start();
    let permit = node.client().acquire("crawler").share(2);
    let (first, _second) = (permit.clone().lock()?, permit.clone().lock()?);
    // On a busy machine, an attempt may get no answer in its 200 ms.
    assert!((0..100).find_map(|_| permit.clone().if_free().ok()).unwrap().is_none());
    first.blocking_release()?;
    assert!(permit.wait(PATIENCE).lock()?.is_shared());
    Ok(())
}

#[test]
fn once_outlasts_its_client() {
    let node = Node::start();
    let once =
        |wait| node.client().acquire("report").wait(wait).run_once(HOUR, |_| Result::<()>::Ok(()));
    assert!(matches!(once(PATIENCE), Ok(Outcome::Ran(()))));
    let second = (0..100).find_map(|_| once(Duration::ZERO).ok());
    assert!(matches!(second, Some(Outcome::Skipped(_))), "{second:?}");
}

#[test]
fn close_wakes_a_sleeping_leader() {
    let node = Node::start();
    let (locks, mut reasons) = (node.client(), Vec::new());
    let led = thread::scope(|scope| {
        locks.acquire("chair").lead(|term| {
            scope.spawn(|| locks.close());
            term.blocking_sleep(PATIENCE).inspect_err(|error| reasons.push(error.kind()))
        })
    });
    assert!(led.is_ok());
    assert_eq!(reasons, [ErrorKind::Closed]);
}

#[test]
fn block_that_ends_after_close_has_released_its_locks() {
    let node = Node::start();
    let locks = node.client();
    let result = locks.acquire_all(["door", "gate"]).lease(HOUR).run(|_| {
        locks.close();
        assert!(node.server.is_held("door")? && node.server.is_held("gate")?);
        Result::<()>::Ok(())
    });
    assert_eq!(result.unwrap_err().kind(), ErrorKind::Closed);
    node.assert_released("door");
    node.assert_released("gate");
}

#[test]
fn watch_follows_a_lock_that_is_passed_on() -> Result<()> {
    let node = Node::start();
    let (locks, other) = (node.client(), node.client());
    let mut holders = other.watch("a");
    assert_eq!(holders.next().unwrap()?, None);
    let value: Vec<u8> = (0..255).collect();
    let (key, token) = locks.acquire_all(["b", "a"]).value(&value).run(|both| both[0].detach())?;
    let holder = holders.next().unwrap()?.unwrap();
    assert_eq!((holder.token, holder.value), (token, value));
    node.assert_released("b");
    other.acquire(key).resume(token)?.blocking_release()?;
    assert_eq!((holders.next().unwrap()?, locks.holder("a")?), (None, None));
    other.close();
    assert!(holders.next().is_none());
    Ok(())
}

#[test]
fn calendar_period_is_recorded_if_the_servers_allow_it() -> Result<()> {
    let node = Node::start();
    let once = |node: &Node| {
        node.client()
            .acquire("report")
            .run_once(Period::month(Some("UTC")), |_| Result::<()>::Ok(()))
    };
    assert!(matches!(once(&node)?, Outcome::Ran(())));
    let Outcome::Skipped(record) = once(&node)? else { panic!("not skipped") };
    assert!(record.by.starts_with("live-") && record.at < record.until, "{record:?}");

    let too_long = node.client().acquire("rare").run_once(HOUR * 8929, |_| Result::<()>::Ok(()));
    assert_eq!(too_long.unwrap_err().kind(), ErrorKind::InvalidInput);
    Ok(())
}

#[test]
fn try_finds_a_key_free_that_was_just_dropped() {
    let node = Node::start();
    let locks = node.client();
    let (mut answered, mut key) = (0, 0);
    while answered < 1000 {
        match locks.acquire(format!("door/{key}")).if_free() {
            // A try that got no answer in its 200 ms may hold its key until the cancel arrives.
            Err(error) if error.kind() == ErrorKind::Unanswered && key < 100 => key += 1,
            lock => answered += lock.unwrap().map(|_| 1).expect("the key is free"),
        }
    }
}

/// Makes so many calls in a row that this thread runs the driver.
fn keep_busy(locks: &Client) {
    (0..50).for_each(|_| locks.acquire("busy").lock().unwrap().blocking_release().unwrap());
}

#[test]
fn lease_is_renewed_after_a_busy_caller_stays_away() {
    let node = Node::start();
    let locks = node.client();
    keep_busy(&locks);
    let lock = locks.acquire("door").lease(Duration::from_secs(6)).lock().unwrap();
    let first_end = lock.expires();
    while lock.expires() == first_end {
        thread::sleep(lock.lease() / 100);
    }
    lock.blocking_release().unwrap();
}

#[test]
fn busy_caller_that_waits_serves_other_threads_and_ends_with_close() {
    let node = Node::start();
    let (locks, other) = (node.client(), node.client());
    let _held = other.acquire("door").lease(HOUR).lock().unwrap();
    let barrier = Barrier::new(2);
    thread::scope(|scope| {
        let waiter = scope.spawn(|| {
            keep_busy(&locks);
            barrier.wait();
            locks.acquire("door").lock()
        });
        barrier.wait();
        keep_busy(&locks);
        locks.close();
        assert_eq!(waiter.join().unwrap().unwrap_err().kind(), ErrorKind::Closed);
    });
}

#[test]
fn blocking_call_works_inside_a_runtime() {
    let (node, runtime) = (Node::start(), tokio::runtime::Runtime::new().unwrap());
    let locks = node.client();
    keep_busy(&locks);
    runtime.block_on(async { keep_busy(&locks) });
}

#[test]
fn thread_that_ends_may_still_call() {
    struct AtExit(Client);
    impl Drop for AtExit {
        fn drop(&mut self) {
            keep_busy(&self.0);
        }
    }
    thread_local!(static AT_EXIT: OnceCell<AtExit> = const { OnceCell::new() });
    let node = Node::start();
    let locks = node.client();
    // Tokio's state of the thread is made later, and so destroyed earlier.
    let work = move || AT_EXIT.with(|slot| keep_busy(&slot.get_or_init(|| AtExit(locks)).0));
    thread::spawn(work).join().unwrap();
    assert!(!node.server.is_held("busy").unwrap());
}

#[test]
fn busy_caller_rides_out_a_failover() -> Result<()> {
    let cluster = test_server().nodes(3).start()?;
    let builder = stile_lock::Client::builder(cluster.addresses()).retry_for(PATIENCE);
    let locks = builder.fast_release(true).connect_blocking()?;
    let held = locks.acquire("door").lease(HOUR).lock()?;
    keep_busy(&locks);
    thread::scope(|scope| {
        let (failover, mut last) = (scope.spawn(|| cluster.failover()), 0);
        while !failover.is_finished() {
            let token = locks.acquire("busy").wait(PATIENCE).lock()?.token();
            assert!(token > last);
            last = token;
        }
        failover.join().unwrap()
    })?;
    held.blocking_release()
}

#[test]
fn fast_drop_waits_while_its_release_cannot_be_written() -> Result<()> {
    let node = Node::start();
    let locks = stile_lock::Client::builder(&node.address).fast_release(true).connect_blocking()?;
    let lock = (0..30).find_map(|_| locks.acquire("door").lease(HOUR).lock().ok()).unwrap();
    node.server.kill_node(0)?;
    assert_eq!(locks.holder("door").unwrap_err().kind(), ErrorKind::NoConnection);
    let start = Instant::now();
    drop(lock);
    assert!(start.elapsed() >= Duration::from_secs(1));
    Ok(())
}

/// `HANDOFFS=60 cargo test own_fast_release` tries more.
#[test]
fn own_fast_release_refuses_no_try_while_the_active_role_moves() -> Result<()> {
    let handoffs = std::env::var("HANDOFFS").map_or(6, |count| count.parse().unwrap());
    let cluster = test_server().nodes(3).start()?;
    let builder = stile_lock::Client::builder(cluster.addresses()).retry_for(PATIENCE);
    let locks = builder.fast_release(true).connect_blocking()?;
    let move_role = |round: usize| {
        let active = cluster.active()?;
        if round.is_multiple_of(2) {
            cluster.stop_node(active)?
        } else {
            cluster.kill_node(active)?
        }
        cluster.start_node(active)
    };
    thread::scope(|scope| {
        let moves = scope.spawn(|| (0..handoffs).try_for_each(move_role));
        let mut key = 0;
        while !moves.is_finished() {
            let request = locks.acquire(format!("door/{key}")).lease(HOUR);
            match request.run_if_free(|_| Result::<()>::Ok(())) {
                Ok(ran) => assert!(ran.is_some(), "the client's own lock has refused it"),
                // A try that got no answer may hold its key until the cancel arrives.
                Err(error) if error.kind() == ErrorKind::Unanswered => key += 1,
                Err(error) => return Err(error),
            }
        }
        moves.join().unwrap()
    })
}

#[test]
fn max_hold_of_an_account_limits_the_period_of_a_share_but_not_of_a_record() -> Result<()> {
    let dir = Dir::new();
    let account = "shop: {secret-file: secret, keys: [shop/], max-hold: 5m}";
    std::fs::write(dir.0.join("accounts"), account).unwrap();
    std::fs::write(dir.0.join("secret"), "open-sesame-open-sesame").unwrap();
    let node = Node::start_in(dir, "--accounts-file ./accounts");
    let locks = node.builder().secret_file(node.dir.0.join("secret")).connect_blocking()?;
    let shared = locks.acquire("shop/shared").share(2).run_once(HOUR, |_| Result::<()>::Ok(()));
    assert!(shared.unwrap_err().to_string().contains("max-hold"));
    let job = locks.acquire("shop/job").run_once(HOUR, |_| Result::<()>::Ok(()))?;
    assert!(matches!(job, Outcome::Ran(())), "{job:?}");
    Ok(())
}
