package client

import (
	"cmp"
	"errors"
	"fmt"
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

func TestMisspeltAddressesDoNotLeadToTheLocalNode(t *testing.T) {
	for _, v := range vectors[struct {
		Name, Means string
		Refused     bool
	}](t, "../protocol/testdata/vectors/variables.json") {
		t.Run(v.Name, func(t *testing.T) {
			t.Setenv(v.Name, "sesame")
			dial := func() (err error) {
				virtual(t, func(w *world) {
					var c *Client
					c, err = DialEnv(bg, Dialer(w.net.DialContext), Logger(slog.New(slog.DiscardHandler)))
					if err == nil {
						check(w.t, c.Close())
					}
				})
				return err
			}
			err := dial()
			said := fmt.Sprint(err)
			isRefused := errors.Is(err, ErrInvalid) && strings.Contains(said, v.Name) && strings.Contains(said, "belong in "+cmp.Or(v.Means, "STILE_ADDRS"))
			if isRefused != v.Refused || (err == nil) == v.Refused || strings.Contains(said, "sesame") {
				t.Errorf("the error is %v", err)
			}
			t.Setenv("STILE_ADDRS", "n0")
			check(t, dial())
		})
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
