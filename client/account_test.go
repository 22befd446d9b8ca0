package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

func answering(code string) func(*sconn, request4) {
	return func(c *sconn, r request4) { c.send("E %v %s %s of the account shop", r.op, r.key, code) }
}

func TestRefusalsOfAnAccount(t *testing.T) {
	for code, ends := range map[string]error{"forbidden": ErrForbidden, "over-quota": context.DeadlineExceeded} {
		virtual(t, func(w *world) {
			s := w.server("n0:5625", answering(code), values)
			c := w.client("n0:5625")
			_, err := c.Acquire(bg, "k")
			if errors.Is(err, ErrForbidden) != (code == "forbidden") || errors.Is(err, ErrOverQuota) != (code == "over-quota") || !strings.Contains(err.Error(), "shop") {
				t.Errorf("%s: %v", code, err)
			}
			ctx, cancel := context.WithTimeout(bg, time.Minute)
			defer cancel()
			go func() { wantErr(t, c.Lead(ctx, "k", nothing), ends, DidNotHappen) }()
			for _, err := range c.Watch(ctx, "k") {
				wantErr(t, err, ends, DidNotHappen)
			}
			if time.Sleep(time.Second); len(s.seen("AW")) > 60 {
				t.Errorf("%d requests in a minute", len(s.seen("AW")))
			}
		})
	}
}

func TestForbiddenRenewal(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:5625", granting(answering("forbidden")))
		held := w.must(w.client("n0:5625"), "k", Renewed()).Context()
		<-held.Done()
		if cause := context.Cause(held); !errors.Is(cause, ErrLeaseLost) || !errors.Is(cause, ErrForbidden) {
			t.Errorf("the cause is %v", cause)
		}
		if got := s.seen("K"); len(got) != 7 {
			t.Errorf("keeps: %v", got)
		}
	})
}

func TestConnectionOverTheAccountsLimit(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", silent, func(s *server) {
			s.hello = func(c *sconn, _ string) bool {
				c.send("H 1 n0:5625 %s\nE ? ? limit of the account shop", allProfiles)
				return true
			}
		})
		_, err := w.client("n0:5625").Acquire(bg, "k")
		if !errors.Is(err, ErrNoConnection) || !strings.Contains(err.Error(), "of the account shop") {
			t.Error(err)
		}
	})
}

// A connection over a limit serves no acquire (SPEC.md 11.5). One that has served may have more under way.
func TestOutcomeOfAnAcquireAtALimit(t *testing.T) {
	for served, want := range []Outcome{DidNotHappen, MayHaveHappened} {
		virtual(t, func(w *world) {
			s := w.server("n0:5625", obliging)
			c := w.client("n0:5625")
			for range served {
				w.must(c, "earlier")
			}
			s.script(func(c *sconn, _ request4) { c.send("E ? ? limit of the account shop") })
			_, err := c.Acquire(bg, "k")
			wantErr(t, err, ErrNoConnection, want)
		})
	}
}
