package journal

import (
	"io"
	"log/slog"
	"regexp"
	"strings"
	"testing"
)

func TestEachLineHasItsPriority(t *testing.T) {
	var out strings.Builder
	log := Logger(&out, func(w io.Writer) *slog.Logger {
		return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	log.With("peer", 1).WithGroup("disk").Error("a", "free", 0)
	log.Warn("b\n<0>c")
	log.Info("d")
	log.Debug("e")
	log.Log(t.Context(), slog.LevelDebug-1, "not enabled")
	_, _ = io.WriteString(prefixed{&out, "<3>"}, "two\nlines\n")
	const want = `<3>level=ERROR msg=a peer=1 disk.free=0
<4>level=WARN msg="b\n<0>c"
<6>level=INFO msg=d
<7>level=DEBUG msg=e
<3>two
<3>lines
`
	got := regexp.MustCompile(`time=\S+ `).ReplaceAllString(out.String(), "")
	if got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
}
