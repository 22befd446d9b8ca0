package load

import (
	"bytes"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/client"
)

// Client loads Stile through one Go client, which follows failovers.
type Client struct {
	Addrs   string
	Options []client.Option
}

// Run implements Driver.
func (d Client) Run(ctx context.Context, p Plan) (*Result, error) {
	losses := new(Losses)
	options := []client.Option{client.Name("stile-bench"), client.Logger(slog.New(slog.NewTextHandler(losses, nil)))}
	c, err := client.Dial(ctx, d.Addrs, append(options, d.Options...)...)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	acquire := func(ctx context.Context, _ int, key string, lease time.Duration) (Lock, error) {
		return c.Acquire(ctx, key, client.Lease(lease))
	}
	return Library{Acquire: acquire, Losses: losses}.Run(ctx, p)
}

// Losses counts the lost connections in the log of a Go client.
type Losses struct {
	count atomic.Int64
	last  atomic.Pointer[time.Time]
}

// Write takes one line of the log.
func (l *Losses) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("stile: connection lost")) {
		l.count.Add(1)
		l.last.Store(new(time.Now()))
	}
	return len(line), nil
}

// within reports whether a connection was lost within the last d.
func (l *Losses) within(d time.Duration) bool {
	last := l.last.Load()
	return last != nil && time.Since(*last) <= d
}
