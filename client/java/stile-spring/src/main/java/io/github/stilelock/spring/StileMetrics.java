package io.github.stilelock.spring;

import io.github.stilelock.NotGrantedException;
import io.github.stilelock.StileEvent;
import io.micrometer.core.instrument.Counter;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Timer;
import io.micrometer.core.instrument.binder.MeterBinder;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Records a client's events with Micrometer: the timers {@code stile.wait.duration} (with the tag
 * {@code outcome}: {@code granted}, {@code not_granted} or {@code error}) and {@code
 * stile.hold.duration}, and the counters {@code stile.losses} and {@code stile.reconnects}.
 *
 * <p>Boot provides this bean, and Actuator binds it. For a client of your own, call {@code
 * builder.onEvent(metrics::onEvent)}.
 */
public final class StileMetrics implements MeterBinder, StileEventListener {
  /** The client starts before any registry is bound, and there may be several. */
  private final Map<MeterRegistry, Meters> bound = new ConcurrentHashMap<>();

  /** Creates a binder that records nothing until it is bound. */
  public StileMetrics() {}

  @Override
  public void bindTo(MeterRegistry registry) {
    bound.put(registry, new Meters(registry));
  }

  @Override
  public void onEvent(StileEvent event) {
    bound.values().forEach(meters -> meters.record(event));
  }

  private record Meters(
      Timer granted,
      Timer notGranted,
      Timer failed,
      Timer holds,
      Counter losses,
      Counter reconnects) {
    Meters(MeterRegistry registry) {
      this(
          waits(registry, "granted"),
          waits(registry, "not_granted"),
          waits(registry, "error"),
          Timer.builder("stile.hold.duration")
              .description("Time from a grant to the end of the lock")
              .register(registry),
          Counter.builder("stile.losses").description("Locks that were lost").register(registry),
          Counter.builder("stile.reconnects")
              .description("Lost connections that came back")
              .register(registry));
    }

    private static Timer waits(MeterRegistry registry, String outcome) {
      return Timer.builder("stile.wait.duration")
          .description("Duration of a call for a lock")
          .tag("outcome", outcome)
          .register(registry);
    }

    void record(StileEvent event) {
      switch (event.kind()) {
        case WAIT -> waitsEndingIn(event).record(event.duration());
        case HOLD -> holds.record(event.duration());
        case LOSS -> losses.increment();
        case RECONNECT -> reconnects.increment();
      }
    }

    private Timer waitsEndingIn(StileEvent event) {
      if (event.error() == null) {
        return granted;
      }
      return event.error() instanceof NotGrantedException ? notGranted : failed;
    }
  }
}
