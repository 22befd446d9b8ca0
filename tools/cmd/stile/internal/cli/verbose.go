package cli

import (
	"context"
	"log/slog"
	"strings"
)

// verboseLog is the client's log for --verbose.
func (a *app) verboseLog() *slog.Logger {
	return slog.New(withoutLateRelease{slog.NewTextHandler(a.Err, &slog.HandlerOptions{Level: slog.LevelDebug})})
}

// withoutLateRelease drops the warning of a release after the lease's end. That warning advises a call of Go, and
// stile reports the loss in its own words.
type withoutLateRelease struct{ slog.Handler }

func (w withoutLateRelease) Handle(ctx context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "the lease ended before the release") {
		return nil
	}
	return w.Handler.Handle(ctx, r)
}
