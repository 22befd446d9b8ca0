package client

import (
	"log/slog"
	"testing"
	"time"
)

type slowWriter struct{}

func (slowWriter) Write(text []byte) (int, error) {
	time.Sleep(500 * time.Millisecond)
	return len(text), nil
}

func TestALeaseEndsOnTimeAfterASlowLogHandler(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", obliging)
		c := w.client("n0:5625", Logger(slog.New(slog.NewTextHandler(slowWriter{}, nil))))
		defer func() { _ = c.Close() }() // before the server stops, or the handler sleeps while others wait for the client
		w.must(c, "warns", MaxHold(2*time.Second))
		<-w.must(c, "k", Lease(3*time.Second)).Context().Done()
		w.wantMs("the end of the lease", 2970)
	})
}
