import io.github.stilelock.NotGrantedException;
import io.github.stilelock.StileEvent;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.common.AttributeKey;
import io.opentelemetry.api.common.Attributes;
import io.opentelemetry.api.metrics.DoubleHistogram;
import io.opentelemetry.api.metrics.LongCounter;
import io.opentelemetry.api.metrics.Meter;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.api.trace.Tracer;
import java.time.Instant;
import java.util.List;
import java.util.function.Consumer;

/**
 * Turns a client's events into metrics and spans. Copy it into your program:
 *
 * <pre>Stile.fromEnv().onEvent(new OpenTelemetryHook(openTelemetry)).connect()</pre>
 *
 * <p>Only spans have the key: in a metric, each key would make a time series.
 */
public final class OpenTelemetryHook implements Consumer<StileEvent> {
  private static final AttributeKey<String> OUTCOME = AttributeKey.stringKey("outcome");
  private static final List<Double> BUCKETS =
      List.of(0.0005, 0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1.0, 5.0, 10.0, 60.0, 300.0, 3600.0);

  private final Tracer tracer;
  private final DoubleHistogram waits;
  private final DoubleHistogram holds;
  private final LongCounter losses;
  private final LongCounter reconnects;

  public OpenTelemetryHook(OpenTelemetry telemetry) {
    Meter meter = telemetry.getMeter("stile");
    tracer = telemetry.getTracer("stile");
    waits = histogram(meter, "stile.wait.duration");
    holds = histogram(meter, "stile.hold.duration");
    losses = meter.counterBuilder("stile.losses").build();
    reconnects = meter.counterBuilder("stile.reconnects").build();
  }

  private static DoubleHistogram histogram(Meter meter, String name) {
    return meter
        .histogramBuilder(name)
        .setUnit("s")
        .setExplicitBucketBoundariesAdvice(BUCKETS)
        .build();
  }

  @Override
  public void accept(StileEvent event) {
    double seconds = event.duration().toNanos() / 1e9;
    switch (event.kind()) {
      case WAIT -> {
        waits.record(seconds, Attributes.of(OUTCOME, outcome(event)));
        span("stile.wait", event);
      }
      case HOLD -> {
        holds.record(seconds);
        span("stile.hold", event);
      }
      case LOSS -> losses.add(1);
      case RECONNECT -> reconnects.add(1);
      default -> {}
    }
  }

  private static String outcome(StileEvent event) {
    if (event.error() == null) {
      return "granted";
    }
    boolean isBusy = event.error() instanceof NotGrantedException e && !e.isUnserved();
    return isBusy ? "not_granted" : "error";
  }

  private void span(String name, StileEvent event) {
    Instant end = Instant.now();
    Span span =
        tracer
            .spanBuilder(name)
            .setStartTimestamp(end.minus(event.duration()))
            .setAttribute("stile.key", event.key())
            .startSpan();
    if (outcome(event).equals("error")) {
      span.setStatus(StatusCode.ERROR, event.error().toString());
    }
    span.end(end);
  }
}
