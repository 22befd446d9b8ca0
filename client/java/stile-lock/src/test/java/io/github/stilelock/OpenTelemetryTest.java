package io.github.stilelock;

import static io.opentelemetry.api.common.AttributeKey.stringKey;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.within;

import io.github.stilelock.testing.Manual;
import io.github.stilelock.testing.TestServer;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.common.Attributes;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.context.Scope;
import io.opentelemetry.sdk.metrics.data.MetricData;
import io.opentelemetry.sdk.testing.junit5.OpenTelemetryExtension;
import io.opentelemetry.sdk.trace.data.SpanData;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.function.Consumer;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;

/** The recipe among the examples, with the real SDK. */
class OpenTelemetryTest {
  @RegisterExtension static final OpenTelemetryExtension SDK = OpenTelemetryExtension.create();

  private static Class<?> example;

  @BeforeAll
  static void compile(@TempDir Path classes) throws Exception {
    String source = Files.readString(Path.of("../examples/OpenTelemetryHook.java"));
    example = Manual.compile(classes, "OpenTelemetryHook", source);
  }

  @Test
  void recipeRecordsMetricsAndSpans() throws Exception {
    Consumer<StileEvent> hook = newHook();
    Span parent = SDK.getOpenTelemetry().getTracer("test").spanBuilder("order").startSpan();
    Scope scope = parent.makeCurrent();
    try (scope;
        TestServer node = new TestServer();
        Stile locks =
            Stile.builder(node.addresses()).retryFor(WithServer.HOUR).onEvent(hook).connect()) {
      StileLock lock = locks.acquire("door");
      assertThatThrownBy(() -> locks.acquire("door", Duration.ofMillis(50)))
          .isInstanceOf(NotGrantedException.class);
      Thread.currentThread().interrupt();
      assertThatThrownBy(() -> locks.acquire("door")).isInstanceOf(InterruptedException.class);
      node.breakLock("door");
      assertThatThrownBy(lock::release).isInstanceOf(LeaseLostException.class);
    }
    hook.accept(new StileEvent(StileEvent.Kind.RECONNECT, null, 0, 1, null, "lock1:5625"));

    assertThat(metric("stile.wait.duration").getHistogramData().getPoints())
        .allMatch(point -> point.getCount() == 1 && point.getAttributes().size() == 1)
        .map(point -> point.getAttributes().get(stringKey("outcome")))
        .containsExactlyInAnyOrder("granted", "not_granted", "error");
    var hold = metric("stile.hold.duration").getHistogramData().getPoints().iterator().next();
    assertThat(metric("stile.hold.duration").getUnit()).isEqualTo("s");
    assertThat(hold.getSum()).isBetween(0.05, 120.0);
    assertThat(hold.getBoundaries()).contains(0.001);
    assertThat(hold.getAttributes()).isEqualTo(Attributes.empty());
    for (String counter : List.of("stile.losses", "stile.reconnects")) {
      assertThat(metric(counter).getLongSumData().getPoints())
          .singleElement()
          .matches(point -> point.getValue() == 1 && point.getAttributes().isEmpty());
    }

    List<SpanData> spans = SDK.getSpans();
    assertThat(spans)
        .allMatch(span -> span.getParentSpanId().equals(parent.getSpanContext().getSpanId()))
        .allMatch(span -> "door".equals(span.getAttributes().get(stringKey("stile.key"))))
        .map(SpanData::getName)
        .containsExactly("stile.wait", "stile.wait", "stile.wait", "stile.hold");
    assertThat(spans)
        .map(span -> span.getStatus().getStatusCode() == StatusCode.ERROR)
        .containsExactly(false, false, true, false);
    assertThat((spans.get(3).getEndEpochNanos() - spans.get(3).getStartEpochNanos()) / 1e9)
        .isCloseTo(hold.getSum(), within(1e-6));
  }

  @Test
  void outageIsAnErrorAndNoBusyKey() throws Exception {
    try (TestServer node = new TestServer();
        Stile locks =
            Stile.builder(node.addresses())
                .retryFor(WithServer.HOUR)
                .onEvent(newHook())
                .connect()) {
      node.kill(0);
      assertThatThrownBy(() -> locks.acquire("door", Duration.ofMillis(50)))
          .isInstanceOf(NotGrantedException.class);
    }
    assertThat(metric("stile.wait.duration").getHistogramData().getPoints())
        .map(point -> point.getAttributes().get(stringKey("outcome")))
        .containsExactly("error");
    assertThat(SDK.getSpans())
        .map(span -> span.getStatus().getStatusCode())
        .containsExactly(StatusCode.ERROR);
  }

  private static MetricData metric(String name) {
    return SDK.getMetrics().stream().filter(m -> m.getName().equals(name)).findAny().orElseThrow();
  }

  @SuppressWarnings("unchecked")
  private static Consumer<StileEvent> newHook() throws Exception {
    return (Consumer<StileEvent>)
        example.getConstructor(OpenTelemetry.class).newInstance(SDK.getOpenTelemetry());
  }
}
