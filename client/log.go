package client

import (
	"context"
	"errors"
	"log/slog"

	"github.com/stile-lock/stile/client/internal/machine"
)

// warn writes a warning in the goroutine of the call that has caused it (SPEC.md 13.34).
func (c *Client) warn(level slog.Level, text string, attrs ...any) {
	isAdmitted := c.driver.Lock().CountWarning(level, text)
	c.driver.Unlock()
	if isAdmitted {
		c.cfg.logQueue.WriteNow(level, text, attrs...)
	}
}

// log queues a line of the machine, which is locked. The caller of an acquire or a keep waits for its line, but does not
// write it, because a lock is renewed only on request, and its lease could end meanwhile (SPEC.md 13.34).
func (c *Client) log(line machine.Log) {
	c.cfg.logQueue.Add(line.Level, line.Text, line.Attrs...)
	if line.Waiter != nil {
		c.driver.Later(line.Waiter, func() { c.cfg.logQueue.Flush(context.Background()) })
	}
}

// flushAfter waits for the lines that explain an outage or a lost lock. The program may exit next, and Go has no
// hook for that.
func (c *Client) flushAfter(err error) {
	if err != nil && (isUnserved(err) || errors.Is(err, ErrNotHeld) || errors.Is(err, ErrLeaseLost)) {
		c.cfg.logQueue.Flush(context.Background())
	}
}

// defaultLog passes warnings and errors to slog.Default. It looks that logger up
// for each record, because a program may call slog.SetDefault after Dial.
type defaultLog struct{}

func (defaultLog) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && slog.Default().Enabled(ctx, level)
}

func (defaultLog) Handle(ctx context.Context, r slog.Record) error {
	return slog.Default().Handler().Handle(ctx, r)
}

func (defaultLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return slog.Default().Handler().WithAttrs(attrs)
}

func (defaultLog) WithGroup(name string) slog.Handler {
	return slog.Default().Handler().WithGroup(name)
}
