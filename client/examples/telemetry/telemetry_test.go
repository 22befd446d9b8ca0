package telemetry

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/server/stiletest"
)

// The real SDK, client and node, on virtual time.
func TestHook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		reader, spans := metric.NewManualReader(), tracetest.NewInMemoryExporter()
		tracers := trace.NewTracerProvider(trace.WithSyncer(spans))
		hook, err := Hook(metric.NewMeterProvider(metric.WithReader(reader)), tracers)
		must(err)
		srv := stiletest.NewServer(t)
		c, err := client.Dial(t.Context(), srv.Addr, client.Dialer(srv.Dial), client.OnEvent(hook))
		must(err)
		defer func() { must(c.Close()) }()

		ctx, request := tracers.Tracer("test").Start(t.Context(), "request")
		err = c.Do(ctx, "k", func(held context.Context, _ *client.Lock) error {
			_, _ = c.Acquire(ctx, "k", client.Wait(time.Second))
			_, _ = c.Acquire(ctx, "a bad key")
			srv.Break("k")
			<-held.Done()
			return nil
		}, client.Lease(30*time.Second))
		if !errors.Is(err, client.ErrNotHeld) {
			t.Errorf("the broken lock ended with %v", err)
		}
		srv.Restart()
		time.Sleep(5 * time.Second)

		var got []string
		for _, s := range spans.GetSpans() {
			if !s.Parent.Equal(request.SpanContext()) {
				t.Errorf("%s has the wrong parent", s.Name)
			}
			got = append(got, fmt.Sprintf("%s %s=%s %.0f s %v", s.Name, s.Attributes[0].Key, s.Attributes[0].Value.AsString(), s.EndTime.Sub(s.StartTime).Seconds(), s.Status.Code))
		}
		var data metricdata.ResourceMetrics
		must(reader.Collect(t.Context(), &data))
		for _, m := range data.ScopeMetrics[0].Metrics {
			switch d := m.Data.(type) {
			case metricdata.Histogram[float64]:
				for _, p := range d.DataPoints {
					got = append(got, fmt.Sprintf("%s {%s} %d in %.0f %s", m.Name, p.Attributes.Encoded(attribute.DefaultEncoder()), p.Count, p.Sum, m.Unit))
				}
			case metricdata.Sum[int64]:
				got = append(got, fmt.Sprint(m.Name, " ", d.DataPoints[0].Value))
			}
		}
		slices.Sort(got)
		if want := []string{
			"stile.hold stile.key=k 10 s Unset",
			"stile.hold.duration {} 1 in 10 s",
			"stile.losses 1",
			"stile.reconnects 2",
			"stile.wait stile.key=a bad key 0 s Error",
			"stile.wait stile.key=k 0 s Unset",
			"stile.wait stile.key=k 1 s Unset",
			"stile.wait.duration {outcome=error} 1 in 0 s",
			"stile.wait.duration {outcome=granted} 1 in 0 s",
			"stile.wait.duration {outcome=not_granted} 1 in 1 s",
		}; !slices.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	})
}

func TestASilentNodeIsAnErrorAndNoBusyKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		c, err := client.Dial(t.Context(), "127.0.0.1:1", client.Dialer(silent))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		_, err = c.TryAcquire(t.Context(), "k")
		if !errors.Is(err, client.ErrTimeout) || outcome(err) != "error" {
			t.Errorf("%v has the outcome %q", err, outcome(err))
		}
	})
}
