package client

import (
	"log/slog"
	"strings"
	"testing"
)

func TestMisspeltVariables(t *testing.T) {
	for _, v := range vectors[struct{ Name, Means string }](t, "../protocol/testdata/vectors/variables.json") {
		got := meantVariable(v.Name)
		if got != v.Means {
			t.Errorf("%s means %q; want %q", v.Name, got, v.Means)
		}
	}
	for _, name := range variables {
		if meantVariable(name) != "" {
			t.Errorf("%s looks misspelt", name)
		}
	}
}

func TestDialEnvWarnsWithoutTheValue(t *testing.T) {
	t.Setenv("STILE_ADDRS", "n0:5625")
	t.Setenv("STILE_SECRETFILE", "sesame")
	virtual(t, func(w *world) {
		w.server("n0:5625", obliging)
		var log strings.Builder
		c, err := DialEnv(bg, Dialer(w.net.DialContext), Logger(slog.New(slog.NewTextHandler(&log, nil))))
		check(w.t, err)
		check(w.t, c.Close())
		got := log.String()
		if !strings.Contains(got, "name=STILE_SECRETFILE meant=STILE_SECRET_FILE") || strings.Contains(got, "sesame") {
			t.Errorf("the log is %q", got)
		}
	})
}
