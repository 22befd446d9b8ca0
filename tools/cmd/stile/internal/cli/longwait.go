package cli

import (
	"context"
	"log/slog"
)

// waitWarnings prints the client's warning about a long wait, which it knows by the attribute
// holder. It prints that only on a terminal, or cron would mail each wait.
type waitWarnings struct{ a *app }

func (w waitWarnings) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}
func (w waitWarnings) WithAttrs([]slog.Attr) slog.Handler { return w }
func (w waitWarnings) WithGroup(string) slog.Handler      { return w }

func (w waitWarnings) Handle(_ context.Context, r slog.Record) error {
	attrs := map[string]string{}
	for a := range r.Attrs {
		attrs[a.Key] = a.Value.String()
	}
	w.a.warnIfSkipped(attrs["addr"], attrs["reason"])
	if attrs["holder"] != "" && onTerminal(w.a.Err) {
		w.a.warn("still waiting for %q: %s", attrs["key"], attrs["holder"])
	}
	return nil
}
