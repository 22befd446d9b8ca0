//! Metrics and spans for OpenTelemetry. Copy this file, and give the hook to the client:
//!
//! ```ignore
//! let hook = telemetry::hook(&global::meter("stile"), global::tracer("stile"));
//! let locks = stile_lock::Builder::from_env().on_event(hook).connect().await?;
//! ```

use std::sync::Arc;
use std::time::SystemTime;

use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;
use opentelemetry::trace::{Span, Status, Tracer};
use stile_lock::{ErrorKind, Event, EventKind};

/// The default buckets are meant for milliseconds.
const SECONDS: [f64; 13] =
    [0.0005, 0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1.0, 5.0, 10.0, 60.0, 300.0, 3600.0];

pub fn hook<T: Tracer + Send + Sync>(meter: &Meter, tracer: T) -> impl Fn(&Event) + use<T> {
    let [waits, holds] = ["stile.wait.duration", "stile.hold.duration"].map(|name| {
        meter.f64_histogram(name).with_unit("s").with_boundaries(SECONDS.into()).build()
    });
    let [losses, reconnects] =
        ["stile.losses", "stile.reconnects"].map(|name| meter.u64_counter(name).build());
    move |event| {
        let outcome = match event.error.as_ref().map(|error| error.kind()) {
            None => "granted",
            Some(ErrorKind::NotGranted) => "not_granted",
            Some(_) => "error",
        };
        // The key is no attribute of a metric, as each key would make a new series.
        let name = match event.kind {
            EventKind::Wait => {
                waits.record(event.duration.as_secs_f64(), &[KeyValue::new("outcome", outcome)]);
                "stile.wait"
            }
            EventKind::Hold => {
                holds.record(event.duration.as_secs_f64(), &[]);
                "stile.hold"
            }
            EventKind::Loss => return losses.add(1, &[]),
            EventKind::Reconnect => return reconnects.add(1, &[]),
            _ => return,
        };
        let end = SystemTime::now();
        let mut span = tracer
            .span_builder(name)
            .with_start_time(end - event.duration)
            .with_attributes(
                event.key.iter().map(|key| KeyValue::new("stile.key", Arc::clone(key))),
            )
            .start(&tracer);
        if let Some(error) = event.error.as_ref().filter(|_| outcome == "error") {
            span.set_status(Status::error(error.to_string()));
        }
        span.end_with_timestamp(end);
    }
}
