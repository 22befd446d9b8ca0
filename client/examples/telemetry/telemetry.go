// Package telemetry reports a client's events to OpenTelemetry. Copy this file, and:
//
//	hook, err := telemetry.Hook(otel.GetMeterProvider(), otel.GetTracerProvider())
//	...
//	c, err := client.DialEnv(ctx, client.OnEvent(hook))
package telemetry

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/stile-lock/stile/client"
)

// Hook returns a function for client.OnEvent. Only spans have the key: as an attribute of a metric,
// each key would be a time series.
func Hook(meters metric.MeterProvider, tracers trace.TracerProvider) (func(context.Context, client.Event), error) {
	meter, tracer := meters.Meter("stile"), tracers.Tracer("stile")
	buckets := metric.WithExplicitBucketBoundaries(0.0005, 0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10, 60, 300, 3600)
	waits, err1 := meter.Float64Histogram("stile.wait.duration", metric.WithUnit("s"), buckets)
	holds, err2 := meter.Float64Histogram("stile.hold.duration", metric.WithUnit("s"), buckets)
	losses, err3 := meter.Int64Counter("stile.losses")
	reconnects, err4 := meter.Int64Counter("stile.reconnects")

	span := func(ctx context.Context, e client.Event) {
		now := time.Now()
		_, s := tracer.Start(ctx, "stile."+e.Kind.String(),
			trace.WithTimestamp(now.Add(-e.Duration)), trace.WithAttributes(attribute.String("stile.key", e.Key)))
		if outcome(e.Err) == "error" {
			s.SetStatus(codes.Error, e.Err.Error())
		}
		s.End(trace.WithTimestamp(now))
	}
	return func(ctx context.Context, e client.Event) {
		switch e.Kind {
		case client.EventWait:
			waits.Record(ctx, e.Duration.Seconds(), metric.WithAttributes(attribute.String("outcome", outcome(e.Err))))
			span(ctx, e)
		case client.EventHold:
			holds.Record(ctx, e.Duration.Seconds())
			span(ctx, e)
		case client.EventLoss:
			losses.Add(ctx, 1)
		case client.EventReconnect:
			reconnects.Add(ctx, 1)
		}
	}, errors.Join(err1, err2, err3, err4)
}

func outcome(err error) string {
	switch {
	case err == nil:
		return "granted"
	case errors.Is(err, client.ErrBusy):
		return "not_granted"
	}
	return "error"
}
