//! `once` with records. `scoped.rs` has it with servers that lack them.

use std::cell::Cell;
use std::pin::pin;
use std::task::{Context, Waker};

use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::cluster::{ADDRESSES, Cluster, wall_time};
use super::warnings::warnings;
use super::{Dice, HOUR, kind, ms, takes};
use crate::{Client, ErrorKind, Lock, Outcome, Record, Result};

async fn nothing(_: &Lock) -> Result<()> {
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn record_tells_who_ran_and_ends_with_its_period() {
    let (cluster, other) = Cluster::start().await;
    let client = cluster.connect(Client::builder(ADDRESSES).name("backup@host:17")).await;
    let once = |client: &Client| client.acquire("report").run_once(ms(60_000), nothing);
    let called = wall_time();
    assert!(matches!(once(&client).await, Ok(Outcome::Ran(()))));
    client.close().await;
    assert_eq!(cluster.ops(), "WAF");
    cluster.state().table.stretch(HOUR);
    let Ok(Outcome::Skipped(record)) = takes(0, once(&other)).await else { panic!("not skipped") };
    assert_eq!(record.by, "backup@host:17");
    assert!((called + ms(60_000)).duration_since(record.until).unwrap() < ms(1));
    assert!(record.at.duration_since(called).unwrap() < ms(30));
    sleep(ms(57_000)).await;
    assert!(matches!(takes(3000, once(&other)).await, Ok(Outcome::Ran(()))));
}

#[tokio::test(start_paused = true)]
async fn once_rides_out_a_restart_within_its_wait() {
    for (outage, expected) in [(1000, Ok(true)), (6000, Err(ErrorKind::NoConnection))] {
        let (cluster, client) = Cluster::start().await;
        sleep(ms(10)).await;
        cluster.kill_all();
        sleep(ms(10)).await;
        let restart = async {
            sleep(ms(outage)).await;
            cluster.state().down.clear();
        };
        let once = client.acquire("report").run_once(ms(60_000), nothing);
        let (outcome, ()) = tokio::join!(once, restart);
        let has_run = outcome.map(|outcome| matches!(outcome, Outcome::Ran(())));
        assert_eq!(has_run.map_err(|error| error.kind()), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_record_skips_the_job() {
    let (cluster, client) = Cluster::start().await;
    let once = || client.acquire("report").run_once(ms(60_000), nothing);
    let _holder = client.acquire("report").await.unwrap();
    // The holder renews its lease after 10 s, which is its sign of life.
    sleep(ms(500)).await;
    assert!(matches!(takes(10_000, once()).await, Ok(Outcome::Busy)));
    cluster.state().active = None;
    assert_eq!(kind(once().await), ErrorKind::NoActive);
}

#[tokio::test(start_paused = true)]
async fn call_without_a_wait_takes_over_from_a_dead_holder() {
    for (lease, wait, period, time, runs) in [
        (30_000, None, HOUR, 30_000, true),
        (30_000, Some(5000), HOUR, 5000, false),
        (30_000, Some(0), HOUR, 0, false),
        (600_000, None, HOUR, 60_000, false),
        (30_000, None, ms(24_600), 12_300, false),
        (30_000, None, ms(4000), 2000, false),
    ] {
        let (_cluster, client) = Cluster::start().await;
        client.acquire("report").lease(ms(lease)).await.unwrap().detach().unwrap();
        let mut request = client.acquire("report");
        if let Some(wait) = wait {
            request = request.wait(ms(wait));
        }
        warnings();
        let outcome = takes(time, request.run_once(period, nothing)).await.unwrap();
        assert!(matches!((&outcome, runs), (Outcome::Ran(()), true) | (Outcome::Busy, false)));
        assert_eq!(warnings(), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn another_holder_is_a_sign_of_life() {
    let (cluster, client) = Cluster::start().await;
    let other = cluster.connect(Client::builder(ADDRESSES)).await;
    other.acquire("report").lease(ms(7500)).await.unwrap().detach().unwrap();
    let successor = other.acquire("report").lease(ms(1000)).auto_renew(false);
    let _successor = tokio::spawn(successor.into_future());
    let outcome = takes(8000, client.acquire("report").run_once(HOUR, nothing)).await;
    assert!(matches!(outcome, Ok(Outcome::Busy)), "{outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn failover_late_in_the_extra_wait_is_no_sign_of_life_and_no_error() {
    let (cluster, client) = Cluster::start().await;
    client.acquire("report").await.unwrap().detach().unwrap();
    let failover = async {
        sleep(ms(20_000)).await;
        cluster.pause(1, ms(2000));
        cluster.state().table.stretch(ms(2000));
        cluster.hand_off(2);
    };
    let once = takes(32_000, client.acquire("report").run_once(HOUR, nothing));
    let (outcome, ()) = tokio::join!(once, failover);
    assert!(matches!(outcome, Ok(Outcome::Ran(()))), "{outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn unconfirmed_record_is_reported_and_never_released() {
    let (cluster, client) = Cluster::start().await;
    let once = client.acquire("report").run_once(ms(60_000), async |lock| {
        cluster.state().active = None;
        nothing(lock).await
    });
    let Ok(Outcome::Unrecorded((), error)) = once.await else { panic!("not reported") };
    assert!(error.may_have_happened());
    cluster.state().active = Some(1);
    sleep(ms(31_000)).await;
    assert_eq!(cluster.ops(), "WA");
    cluster.assert_clean(&client).await;
}

/// `PERIODS=5000 cargo test each_period` tries more.
#[tokio::test(start_paused = true)]
async fn each_period_has_one_success_under_faults() {
    let periods = std::env::var("PERIODS").map_or(400, |periods| periods.parse().unwrap());
    let (cluster, first) = Cluster::start().await;
    let second = cluster.connect(Client::builder(ADDRESSES)).await;
    let (period, start, mut dice) = (ms(60_000), Instant::now(), Dice(1));
    let (successes, mut stretched) = (Cell::new(0), 0);
    for number in 0..periods {
        let begins = start + period * number;
        let machine = async |client: &Client, mut dice: Dice| {
            sleep_until(begins + ms(dice.roll(3000))).await;
            let fails = dice.roll(5) == 0;
            let work = async |_: &Lock| -> Result<(), Option<crate::Error>> {
                sleep(ms(dice.roll(1500))).await;
                successes.set(successes.get() + u32::from(!fails));
                if fails { Err(None) } else { Ok(()) }
            };
            let outcome = client.acquire("report").wait(ms(20_000)).run_once(period, work).await;
            // Asking again is what a supervisor does after a failure.
            if !matches!(outcome, Ok(Outcome::Ran(()) | Outcome::Skipped(_))) {
                let work = async |lock: &Lock| {
                    nothing(lock).await.map(|()| successes.set(successes.get() + 1))
                };
                client.acquire("report").wait(ms(10_000)).run_once(ms(55_000), work).await.unwrap();
            }
        };
        let seeds = [(); 2].map(|()| Dice(dice.roll(1 << 30)));
        let fault = async {
            sleep_until(begins + ms(dice.roll(5000))).await;
            let (server, outage) = (1 + dice.roll(3) as u16, ms(dice.roll(4000)));
            match dice.roll(5) {
                0 => cluster.reset(server),
                1 => cluster.pause(server, outage),
                2 => cluster.hand_off(server),
                fault => {
                    cluster.state().active = None;
                    (1..=3).filter(|_| fault == 3).for_each(|server| cluster.reset(server));
                    cluster.state().table.stretch(outage);
                    sleep(outage).await;
                    cluster.hand_off(server);
                }
            }
        };
        let [a, b] = seeds;
        tokio::join!(machine(&first, a), machine(&second, b), fault);
        let sent = std::mem::take(&mut cluster.state().requests);
        for late in sent.iter().filter(|line| line.starts_with(['K', 'C', 'R'])) {
            cluster.replay(late);
        }
        cluster.replay(&format!("K report {} 1", cluster.holder("report").expect("a record")));
        if dice.roll(4) == 0 {
            cluster.state().table.stretch(HOUR);
            stretched += 1;
        }
        assert_eq!(successes.get(), number + 1);
    }
    assert!(stretched > periods / 8);
}

const UNRECORDED: &str = "the job ran, but that is not recorded";

async fn record_of(client: &Client) -> Record {
    Record::parse(&client.holder("report").await.unwrap().unwrap().value).unwrap()
}

#[tokio::test(start_paused = true)]
async fn caller_that_has_waited_does_not_shorten_the_period() {
    let (_cluster, client) = Cluster::start().await;
    let once = || client.acquire("report").wait(HOUR).run_once(ms(60_000), nothing);
    once().await.unwrap();
    let first = record_of(&client).await;
    sleep(ms(31_000)).await;
    assert!(matches!(takes(29_000, once()).await, Ok(Outcome::Ran(()))));
    assert_eq!(record_of(&client).await.until, first.until + ms(60_000));

    sleep(ms(61_000)).await;
    let _failing = client.acquire("report").lease(ms(20_000)).auto_renew(false).await.unwrap();
    takes(20_000, once()).await.unwrap();
    let Record { at, until, .. } = record_of(&client).await;
    assert!(until.duration_since(at).unwrap().abs_diff(ms(59_400)) <= ms(1));
}

#[tokio::test(start_paused = true)]
async fn record_that_ends_long_before_its_period_is_reported() {
    for (lease, is_short) in [(56_000, false), (54_000, true)] {
        let (cluster, client) = Cluster::start().await;
        cluster.state().table.max_record = Some(ms(lease));
        match client.acquire("report").run_once(ms(60_000), nothing).await.unwrap() {
            Outcome::Unrecorded((), error) if is_short => {
                assert_eq!(error.kind(), ErrorKind::Unsupported);
                assert!(error.to_string().contains(UNRECORDED), "{error}");
            }
            outcome => assert!(!is_short && matches!(outcome, Outcome::Ran(())), "{outcome:?}"),
        }
        sleep(ms(1000)).await;
        assert!(cluster.holder("report").is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn record_is_sent_until_the_lease_ends() {
    for (outage, is_recorded) in [(25_000, true), (31_000, false)] {
        let (cluster, client) = Cluster::start().await;
        let once = client.acquire("report").run_once(ms(60_000), async |lock| {
            cluster.state().active = None;
            nothing(lock).await
        });
        let recovery = async {
            sleep(ms(outage)).await;
            cluster.hand_off(2);
        };
        match tokio::join!(once, recovery).0.unwrap() {
            Outcome::Unrecorded((), error) if !is_recorded => {
                assert_eq!(error.kind(), ErrorKind::Undelivered);
                assert!(error.to_string().contains(UNRECORDED), "{error}");
            }
            outcome => assert!(is_recorded && matches!(outcome, Outcome::Ran(())), "{outcome:?}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn job_whose_lock_was_lost_is_reported_as_not_recorded() {
    // The second job outlasts its period, so it ends with a release.
    for period in [60_000, 50] {
        let (cluster, client) = Cluster::start().await;
        let once = client.acquire("report").run_once(ms(period), async |lock| {
            sleep(ms(100)).await;
            cluster.state().table.break_lock("report");
            nothing(lock).await
        });
        let error = once.await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::LeaseLost);
        assert!(error.to_string().contains(UNRECORDED), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn record_that_fails_after_its_call_was_dropped_is_logged() {
    let (cluster, client) = Cluster::start().await;
    let once = client.acquire("report").run_once(ms(60_000), async |lock| {
        cluster.state().active = None;
        nothing(lock).await
    });
    timeout(ms(1000), once).await.unwrap_err();
    warnings();
    sleep(ms(30_000)).await;
    let warnings = warnings();
    assert!(warnings.len() == 1 && warnings[0].contains(UNRECORDED), "{warnings:?}");
}

#[tokio::test(start_paused = true)]
async fn job_that_was_asked_to_stop_is_not_done() {
    let (cluster, client) = Cluster::start().await;
    let slow = async |lock: &Lock| {
        sleep(ms(2000)).await;
        nothing(lock).await
    };
    timeout(ms(1000), client.acquire("report").run_once(ms(60_000), slow)).await.unwrap_err();
    // The job does not yield, so it returns although the client has closed.
    let closing = async |lock: &Lock| {
        _ = pin!(client.close()).poll(&mut Context::from_waker(Waker::noop()));
        nothing(lock).await
    };
    let once = client.acquire("report").run_once(ms(60_000), closing);
    assert_eq!(kind(once.await), ErrorKind::Closed);
    client.close().await;
    assert_eq!((cluster.holder("report"), cluster.ops().contains('F')), (None, false));
}

#[tokio::test(start_paused = true)]
async fn record_from_a_clock_that_is_far_off_is_reported_once() {
    // An outage of the servers leaves a lease that is longer than its record.
    for (until, lease, is_far) in
        [(100, 71, false), (100, 69, true), (100, 131, false), (2, 40, false), (-40, 5, false)]
    {
        let (cluster, client) = Cluster::start().await;
        let until = wall_time() - HOUR + ms((3600 + until) as u64 * 1000);
        let record = Record { by: "backup@host:17".into(), at: until - ms(60_000), until };
        let lock = client.acquire("report").await.unwrap();
        lock.leave(ms(lease * 1000), Some(record.encode())).await.unwrap();
        warnings();
        client.acquire("report").run_once(ms(60_000), nothing).await.unwrap();
        let warnings = warnings();
        assert_eq!(warnings.len(), usize::from(is_far), "{warnings:?} after {}", cluster.ops());
        assert!(warnings.iter().all(|warning| warning.contains("backup@host:17")));
    }
}

#[tokio::test(start_paused = true)]
async fn record_of_a_longer_period_is_an_error_with_the_command_that_ends_it() {
    for (written, is_longer) in [(60_000, false), (65_000, false), (66_000, true)] {
        let (_cluster, client) = Cluster::start().await;
        let request = || client.acquire("o'clock");
        let (at, until) = (wall_time(), wall_time() + ms(written));
        let record = Record { by: "backup@host:17".into(), at, until };
        let lock = request().await.unwrap();
        let command = format!(r"stile release --token {} -- 'o'\''clock'", lock.token());
        lock.leave(ms(written), Some(record.encode())).await.unwrap();
        sleep(ms(30_000)).await;
        warnings();
        let outcome = request().run_once(ms(60_000), nothing).await;
        if is_longer {
            let error = outcome.unwrap_err();
            let (text, until) = (error.to_string(), humantime::format_rfc3339_millis(until));
            assert_eq!(error.kind(), ErrorKind::InvalidInput);
            assert!(text.contains(&format!("the record of a longer period, until {until}")));
            assert!(text.ends_with(&command), "{text}");
        } else {
            assert!(matches!(outcome, Ok(Outcome::Skipped(_))), "{outcome:?}");
        }
        assert_eq!(warnings(), [""; 0]);
    }
}

#[cfg(feature = "calendar")]
#[tokio::test(start_paused = true)]
async fn aligned_period_is_computed_anew_with_the_key() {
    let (_cluster, client) = Cluster::start().await;
    let minute = crate::Period::minutes(1, Some("UTC"));
    let end = minute.span(wall_time() + ms(60_000), None).unwrap().until;
    sleep(end.duration_since(wall_time()).unwrap() - ms(6000)).await;
    // The key becomes free 4 s before the end of the minute.
    let _holder = client.acquire("report").lease(ms(2000)).auto_renew(false).await.unwrap();
    let outcome = takes(2000, client.acquire("report").run_once(minute, nothing)).await;
    assert!(matches!(outcome, Ok(Outcome::Ran(()))), "{outcome:?}");
    assert_eq!(record_of(&client).await.until, end + ms(60_000));
}
