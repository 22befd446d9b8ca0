//! All but the layers, the vectors, the URLs, the lifelines and the final dot run the whole client
//! without sockets. They use Tokio's paused clock, unless they need a second thread.

mod astray;
mod batches;
mod blocked;
mod broken;
mod bursts;
mod cancellation;
mod closing;
mod cluster;
mod connecting;
mod count;
mod environment;
mod events;
mod failover;
mod faults;
mod final_dot;
mod inbox;
mod layers;
mod leases;
mod lifelines;
mod losses;
mod mistakes;
mod once;
mod order;
mod overrun;
mod own_release;
mod plaintext;
mod release_token;
mod resume;
mod round_trips;
mod routine;
mod scoped;
mod skipping;
mod stuck;
mod table;
mod threads;
mod url;
mod values;
mod vectors;
mod warnings;

use std::fmt::Debug;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use crate::{ErrorKind, Result};

const HOUR: Duration = Duration::from_hours(1);

struct Dice(u64);

impl Dice {
    fn roll(&mut self, sides: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % sides
    }
}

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
