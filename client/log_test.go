package client

import (
	"log"
	"log/slog"
	"strings"
	"testing"
)

func TestWarningsGoToTheDefaultLogger(t *testing.T) {
	byDefault := newConfig(nil).log
	silenced := newConfig([]Option{Logger(slog.New(slog.DiscardHandler))}).log

	// SetDefault also redirects the package log.
	before, output, flags := slog.Default(), log.Writer(), log.Flags()
	defer func() {
		slog.SetDefault(before)
		log.SetOutput(output)
		log.SetFlags(flags)
	}()
	var text strings.Builder
	slog.SetDefault(slog.New(slog.NewTextHandler(&text, nil)))

	byDefault.Info("routine")
	byDefault.Warn("trouble", "key", "k")
	silenced.Warn("silenced")
	got := text.String()
	if strings.Count(got, "\n") != 1 || !strings.Contains(got, "level=WARN msg=trouble key=k") {
		t.Errorf("the log is %q", got)
	}
}
