package client

import (
	"context"
	"log/slog"
	"slices"

	"github.com/stile-lock/stile/client/internal/machine"
)

// warn logs a warning of a call for key, and waits for the handler as [Logger] says.
func (c *Client) warn(level slog.Level, key, text string, attrs ...any) {
	c.step(func(m *machine.Machine) { m.Warn(machine.Log{Level: level, Key: key, Text: text, Attrs: attrs}) })
	c.awaitLog(key)
}

// awaitLog ends a call for keys, so that its caller finds its warnings in the log (SPEC.md 13.34).
func (c *Client) awaitLog(keys ...string) { c.cfg.logQueue.Wait(keys...) }

// awaitLogOfSearch is awaitLog for a call that has looked for a server. If it has found none, the warnings about the
// connections are its own too. They have no key.
func (c *Client) awaitLogOfSearch(err error, keys ...string) {
	if err != nil && isUnserved(err) {
		keys = append(slices.Clip(keys), "")
	}
	c.awaitLog(keys...)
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
