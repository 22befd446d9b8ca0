// Package journal gives log lines their priority in the journal of systemd. The journal reads the
// priority from a prefix such as <3>, and removes the prefix: see sd-daemon(3).
package journal

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"os"

	systemd "github.com/coreos/go-systemd/v22/journal"
)

// Reads reports whether w is the standard output or error, and goes straight to the journal.
func Reads(w io.Writer) (reads bool) {
	// With an error, JOURNAL_STREAM is malformed, and so not from systemd.
	switch w {
	case os.Stdout:
		reads, _ = systemd.StdoutIsJournalStream()
	case os.Stderr:
		reads, _ = systemd.StderrIsJournalStream()
	}
	return reads
}

// priorities has the prefix for each level, the highest level first.
var priorities = [...]struct {
	level  slog.Level
	prefix string
}{{slog.LevelError, "<3>"}, {slog.LevelWarn, "<4>"}, {slog.LevelInfo, "<6>"}, {slog.LevelDebug, "<7>"}}

func indexOf(level slog.Level) int {
	for i, p := range priorities {
		if level >= p.level {
			return i
		}
	}
	return len(priorities) - 1
}

// At returns a writer for whole lines of one level. It is w itself unless the journal reads w.
func At(level slog.Level, w io.Writer) io.Writer {
	if !Reads(w) {
		return w
	}
	return prefixed{w, priorities[indexOf(level)].prefix}
}

type prefixed struct {
	to     io.Writer
	prefix string
}

// Write passes the lines on in one write, so that no other line gets between a prefix and its text.
func (p prefixed) Write(lines []byte) (int, error) {
	var out []byte
	for line := range bytes.Lines(lines) {
		out = append(append(out, p.prefix...), line...)
	}
	_, err := p.to.Write(out)
	if err != nil {
		return 0, err
	}
	return len(lines), nil
}

// Logger returns a logger that writes the lines of plain with their priorities. w must allow concurrent writes.
func Logger(w io.Writer, plain func(io.Writer) *slog.Logger) *slog.Logger {
	var h handlers
	for i, p := range priorities {
		h[i] = plain(prefixed{w, p.prefix}).Handler()
	}
	return slog.New(h)
}

// handlers is a slog.Handler that has one handler for each priority.
type handlers [len(priorities)]slog.Handler

func (h handlers) Enabled(ctx context.Context, level slog.Level) bool {
	return h[indexOf(level)].Enabled(ctx, level)
}

func (h handlers) Handle(ctx context.Context, r slog.Record) error {
	return h[indexOf(r.Level)].Handle(ctx, r)
}

func (h handlers) WithAttrs(attrs []slog.Attr) slog.Handler {
	for i := range h {
		h[i] = h[i].WithAttrs(attrs)
	}
	return h
}

func (h handlers) WithGroup(name string) slog.Handler {
	for i := range h {
		h[i] = h[i].WithGroup(name)
	}
	return h
}
