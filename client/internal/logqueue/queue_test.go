package logqueue

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// handler keeps the lines that are enabled, after it has called before.
type handler struct {
	slog.Handler
	before  func(r slog.Record)
	records []slog.Record
}

func (*handler) Enabled(_ context.Context, level slog.Level) bool { return level > slog.LevelDebug }

func (h *handler) Handle(_ context.Context, r slog.Record) error {
	h.before(r)
	h.records = append(h.records, r)
	return nil
}

func (h *handler) texts() (all []string) {
	for _, r := range h.records {
		text := fmt.Sprint(r.Level, " ", r.Message)
		for attr := range r.Attrs {
			text += " " + attr.String()
		}
		all = append(all, text)
	}
	return all
}

func took(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

func TestLinesKeepTheirOrderAndTheDroppedOnesAreCountedInTheirPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &handler{before: func(slog.Record) { time.Sleep(time.Second) }}
		q := New(h)
		began := time.Now()
		var want []string
		for i := range Limit + 7 {
			q.Add(slog.LevelInfo, "line", "i", i)
			want = append(want, fmt.Sprint("INFO line i=", i))
		}
		time.Sleep(Limit * time.Second * 3 / 4)
		q.Debug("disabled")
		q.Warn("later")
		time.Sleep(time.Hour)
		synctest.Wait()
		want = append(want[:Limit], "WARN stile: log lines were dropped, because the log was blocked or too slow count=7", "WARN later")
		if !slices.Equal(h.texts(), want) {
			t.Errorf("the log ends with %q", h.texts()[Limit-1:])
		}
		if !h.records[Limit-1].Time.Equal(began) {
			t.Error("a line has the time of its writing")
		}
	})
}

func TestWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		defer time.Sleep(time.Hour)
		defer close(free)
		q := New(&handler{before: func(r slog.Record) {
			time.Sleep(300 * time.Millisecond)
			if r.Message == "blocks" {
				<-free
			}
		}})
		for _, wait := range []struct {
			what string
			want time.Duration
		}{
			{"slow", 300 * time.Millisecond},
			{"blocks", Patience},
			{"behind a line that has blocked for long", 0},
		} {
			q.Warn(wait.what)
			got := took(func() { q.Flush(context.Background()) })
			if got != wait.want {
				t.Errorf("the wait for %s took %v; want %v", wait.what, got, wait.want)
			}
		}
	})
}

func TestTheLogGoesOnAfterAPanicOfTheHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &handler{before: func(r slog.Record) {
			if r.Message == "first" {
				panic("as the test intends")
			}
		}}
		q := New(h)
		q.Warn("first")
		q.Warn("second")
		q.Flush(context.Background())
		if !slices.Equal(h.texts(), []string{"WARN second"}) {
			t.Errorf("the log has %q", h.texts())
		}
	})
}
