//! Tests without sockets. All but the vectors run the whole client on Tokio's paused clock.

mod cancellation;
mod cluster;
mod connecting;
mod failover;
mod faults;
mod leases;
mod order;
mod scoped;
mod table;
mod vectors;

use std::fmt::Debug;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use crate::{ErrorKind, Result};

const HOUR: Duration = Duration::from_hours(1);

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

#[track_caller]
fn kind<T: Debug>(result: Result<T>) -> ErrorKind {
    result.unwrap_err().kind()
}

/// Awaits a future that must take this long, give or take a few trips over the network.
async fn takes<F: IntoFuture>(millis: u64, future: F) -> F::Output {
    let start = Instant::now();
    let output = timeout(ms(millis + 30), future).await;
    assert!(start.elapsed() + ms(30) >= ms(millis), "took {:?}, not {millis} ms", start.elapsed());
    output.unwrap_or_else(|_| panic!("took more than {millis} ms"))
}
