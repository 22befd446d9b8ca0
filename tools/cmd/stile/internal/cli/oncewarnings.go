package cli

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// onceWarnings prints the client's warnings about a shortened lease and a far-off clock, which it
// knows by their attributes. It drops the client's other warnings, or cron would mail each failover.
type onceWarnings struct{ a *app }

func (onceWarnings) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}
func (w onceWarnings) WithAttrs([]slog.Attr) slog.Handler { return w }
func (w onceWarnings) WithGroup(string) slog.Handler      { return w }

func (w onceWarnings) Handle(_ context.Context, r slog.Record) error {
	attrs := map[string]slog.Value{}
	r.Attrs(func(a slog.Attr) bool {
		attrs[a.Key] = a.Value
		return true
	})
	w.a.warnIfSkipped(attrs["addr"].String(), attrs["reason"].String())
	granted, isCut := attrs["granted"].Any().(time.Duration)
	if isCut {
		w.a.warnOfCut(granted, attrs["asked"].Duration())
	}
	offset, found := attrs["clock_offset"].Any().(time.Duration)
	if !found {
		return nil
	}
	reason := fmt.Sprintf("the clock of this machine or of %s is off by %v", shown.Text(attrs["by"].String()), offset)
	w.a.warn("warning: by the record of %q, %s. With a wrong clock the command may be skipped or run twice: check both clocks", attrs["key"].String(), reason)
	return nil
}
