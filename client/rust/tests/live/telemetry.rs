//! The recipe for OpenTelemetry, with the real SDK.

use std::collections::BTreeSet;
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::metrics::MeterProvider;
use opentelemetry::trace::{TraceContextExt, Tracer, TracerProvider};
use opentelemetry_sdk::metrics::data::{AggregatedMetrics, MetricData};
use opentelemetry_sdk::metrics::{InMemoryMetricExporter, SdkMeterProvider};
use opentelemetry_sdk::trace::{InMemorySpanExporter, SdkTracerProvider};
use stile_lock::{EventKind, Result};

use crate::support::{Node, PATIENCE};

#[path = "../../examples/telemetry.rs"]
mod recipe;

#[test]
fn recipe_makes_metrics_and_spans() -> Result<()> {
    let (metrics, spans) = (InMemoryMetricExporter::default(), InMemorySpanExporter::default());
    let meters = SdkMeterProvider::builder().with_periodic_exporter(metrics.clone()).build();
    let tracers = SdkTracerProvider::builder().with_simple_exporter(spans.clone()).build();
    let hook = recipe::hook(&meters.meter("stile"), tracers.tracer("stile"));
    let (node, (sender, kinds)) = (Node::start(), std::sync::mpsc::channel());
    let builder = node.builder().on_event(move |event| {
        hook(event);
        _ = sender.send(event.kind);
    });
    let locks = builder.connect_blocking()?;
    let hold = Duration::from_millis(50);
    let parent = tracers.tracer("app").in_span("order", |cx| {
        let lock = locks.acquire("door").lock()?;
        // Unlike a short wait, this call waits for its answer.
        assert!(locks.acquire("door").run_if_free(|_| Result::<()>::Ok(()))?.is_none());
        std::thread::sleep(hold);
        locks.acquire("bad key").lock().unwrap_err();
        node.server.break_lock("door")?;
        lock.blocking_release().unwrap_err();
        Result::<_>::Ok(cx.span().span_context().span_id())
    })?;
    node.server.restart()?;
    // A client has two connections to a single address.
    for _ in 0..2 {
        while kinds.recv_timeout(PATIENCE).unwrap() != EventKind::Reconnect {}
    }

    meters.force_flush().unwrap();
    let (exported, mut seen) = (metrics.get_finished_metrics().unwrap(), BTreeSet::new());
    for metric in exported.last().unwrap().scope_metrics().flat_map(|scope| scope.metrics()) {
        let name = metric.name();
        match metric.data() {
            AggregatedMetrics::U64(MetricData::Sum(sum)) => {
                seen.extend(sum.data_points().map(|point| format!("{name} {}", point.value())));
            }
            AggregatedMetrics::F64(MetricData::Histogram(histogram)) => {
                for point in histogram.data_points() {
                    let labels: String =
                        point.attributes().map(|a| format!(" {}", a.value)).collect();
                    seen.insert(format!("{name}{labels} {}", point.count()));
                }
            }
            other => panic!("{name}: {other:?}"),
        }
    }
    let expected = [
        "stile.hold.duration 1",
        "stile.losses 1",
        "stile.reconnects 2",
        "stile.wait.duration error 1",
        "stile.wait.duration granted 1",
        "stile.wait.duration not_granted 1",
    ];
    assert_eq!(Vec::from_iter(seen), expected);

    let spans = spans.get_finished_spans().unwrap();
    let names: Vec<_> = spans.iter().map(|span| &*span.name).collect();
    assert_eq!(names, ["stile.wait", "stile.wait", "stile.wait", "stile.hold", "order"]);
    assert!(spans[..4].iter().all(|span| span.parent_span_id == parent));
    assert_eq!(
        spans[3].attributes,
        [KeyValue::new("stile.key", std::sync::Arc::<str>::from("door"))]
    );
    assert!(spans[3].end_time >= spans[3].start_time + hold);
    Ok(())
}
