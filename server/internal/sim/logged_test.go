package sim

import (
	"io"
	"slices"
	"strings"
)

// logged has the lines that the nodes of a world have logged since watchLog.
type logged struct {
	w    *world
	text strings.Builder
}

func (w *world) watchLog() *logged {
	l := &logged{w: w}
	w.log.on = true
	w.log.out = &l.text
	if *trace {
		w.log.out = io.MultiWriter(&l.text, w.t.Output())
	}
	return l
}

// want checks the lines that contain the text. They have the form "n0: INFO message key=value".
func (l *logged) want(text string, lines ...string) {
	l.w.t.Helper()
	var got []string
	for line := range strings.Lines(l.text.String()) {
		if strings.Contains(line, text) {
			_, afterTime, _ := strings.Cut(strings.TrimSpace(line), " ")
			got = append(got, afterTime)
		}
	}
	if !slices.Equal(got, lines) {
		l.w.t.Errorf("the nodes have logged %q, want %q", got, lines)
	}
}
