package client

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// Callers that stand by wait for the end of a record. That must not shorten the next period.
func TestWaitingDoesNotShortenAPeriod(t *testing.T) {
	for _, set := range [][]func(*server){nil, {values}} {
		virtual(t, func(w *world) {
			w.nodeServer("n0:5625", newNode(), set...)
			var runs []int64
			var mu sync.Mutex
			var calls sync.WaitGroup
			for range 52 {
				c := w.client("n0:5625")
				calls.Go(func() {
					_, err := c.RunOnce(bg, "k", Every(100*time.Second), func(context.Context, *Lock) error {
						mu.Lock()
						defer mu.Unlock()
						runs = append(runs, w.ms())
						return nil
					}, Wait(time.Hour))
					err = errors.Join(err, c.Close())
					if err != nil {
						t.Error(err)
					}
				})
				time.Sleep(5 * time.Second)
			}
			calls.Wait()
			for i := 1; i < len(runs); i++ {
				gap := runs[i] - runs[i-1]
				if gap < 99_000 || gap > 100_000 || set != nil && gap != 100_000 {
					t.Errorf("the job ran at %v ms", runs)
					return
				}
			}
			if len(runs) != 4 {
				t.Errorf("the job ran at %v ms", runs)
			}
		})
	}
}

func TestPeriodBeginsWithALateGrant(t *testing.T) {
	for period, early := range map[time.Duration]time.Duration{time.Hour: time.Second, 50 * time.Second: 500 * time.Millisecond} {
		virtual(t, func(w *world) {
			w.nodeServer("n0:5625", newNode(), values)
			c := w.client("n0:5625")
			w.must(c, "k", Lease(20*time.Second))
			_, err := c.RunOnce(bg, "k", Every(period), nothing, Wait(time.Minute))
			check(w.t, err)
			result, err := c.RunOnce(bg, "k", Every(period), nothing)
			check(w.t, err)
			if !result.Until.Equal(w.start.Add(20*time.Second - early + period)) {
				t.Errorf("a period of %v lasts until %v", period, result.Until)
			}
		})
	}
}

func TestJobThatWasAskedToStopIsNotDone(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:5625", newNode(), values)
		c := w.client("n0:5625")
		ctx, cancel := context.WithCancel(bg)
		result, err := c.RunOnce(ctx, "nightly", Every(time.Hour), func(context.Context, *Lock) error {
			cancel()
			return nil
		})
		if !result.Ran || !errors.Is(err, context.Canceled) {
			t.Errorf("the call returned %v, %v", result.Ran, err)
		}
		if w.crons(1, time.Hour, func() error { return nil }) != 1 {
			t.Error("the period is not open")
		}
	})
}

func TestRecordIsSentUntilTheLeaseEnds(t *testing.T) {
	for _, set := range [][]func(*server){nil, {values}} {
		for _, away := range []time.Duration{55 * time.Second, 65 * time.Second} {
			virtual(t, func(w *world) {
				s := w.nodeServer("n0:5625", newNode(), set...)
				ctx, cancel := context.WithTimeout(bg, time.Second) // it ends after the job
				defer cancel()
				result, err := w.client("n0:5625").RunOnce(ctx, "nightly", Every(time.Hour), func(context.Context, *Lock) error {
					s.stop()
					time.AfterFunc(away, s.listen)
					return nil
				}, Lease(time.Minute))
				if away < time.Minute {
					check(w.t, err)
					time.Sleep(10 * time.Minute)
					if w.crons(1, time.Hour, func() error { return nil }) != 0 {
						t.Error("the job ran again")
					}
					return
				}
				w.wantMs("the call ended", 59_400)
				if !result.Ran || !errors.Is(err, ErrLeaseLost) || !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("the call returned %v, %v", result.Ran, err)
				}
				wantNotRecorded(t, err)
				time.Sleep(away)
			})
		}
	}
}

func TestRecordThatEndsLongBeforeItsPeriodIsReported(t *testing.T) {
	for lease, isShort := range map[int]bool{56: false, 54: true} {
		virtual(t, func(w *world) {
			s := w.nodeServer("n0:5625", newNode(), values)
			_, err := w.client("n0:5625").RunOnce(bg, "k", Every(time.Minute), func(_ context.Context, l *Lock) error {
				s.script(func(c *sconn, _ request4) { c.send("F k %d %d", l.Token(), lease) })
				return nil
			})
			if isShort {
				wantNotRecorded(t, err)
			} else {
				check(t, err)
			}
			time.Sleep(time.Second)
			if len(s.seen("R")) > 0 {
				t.Errorf("the server read %v", s.seen("FR"))
			}
		})
	}
}

func wantNotRecorded(t *testing.T, err error) {
	t.Helper()
	_, ofClient := errors.AsType[*Error](err)
	if !ofClient || !errors.Is(err, ErrNotRecorded) || !strings.Contains(err.Error(), "the job ran, but that is not recorded") {
		t.Errorf("the error is %v", err)
	}
}

func TestJobThatHasLostItsLockIsNotRecorded(t *testing.T) {
	for _, period := range []time.Duration{time.Second, time.Hour} {
		virtual(t, func(w *world) {
			w.nodeServer("n0:5625", newNode(), values)
			_, err := w.client("n0:5625").RunOnce(bg, "k", Every(period), func(ctx context.Context, l *Lock) error {
				check(w.t, w.client("n0:5625").Release(bg, "k", l.Token()))
				<-ctx.Done()
				return nil
			})
			wantNotRecorded(t, err)
			if !errors.Is(err, ErrNotHeld) {
				t.Error(err)
			}
		})
	}
}

// A negative offset is also what an outage of the servers leaves.
func TestRecordOfAClockThatIsFarOff(t *testing.T) {
	for off, warns := range map[time.Duration]bool{30 * time.Second: false, 31 * time.Second: true, -31 * time.Second: false, -2 * time.Hour: false} {
		virtual(t, func(w *world) {
			until := time.Now().Add(time.Hour + off).UTC().Format(recordTime)
			d := newNode()
			var looks atomic.Int64
			w.server("n0:5625", func(c *sconn, r request4) {
				if r.op != opW || looks.Add(1) > 2 {
					d.handle(c, r)
					return
				}
				c.send("W k 7 3600 1 =%s", protocol.AppendEscaped(nil, "once until="+until+" by=other"))
			}, values)
			var log strings.Builder
			c := w.client("n0:5625", Logger(slog.New(slog.NewTextHandler(&log, nil))))
			result, err := c.RunOnce(bg, "k", Every(time.Hour), nothing)
			check(w.t, errors.Join(err, c.Close()))
			warned := strings.Count(log.String(), "by=other clock_offset="+off.String()) == 1
			if warned != warns || result.Skipped != (off > -time.Hour) {
				t.Errorf("off by %v: %+v, and the log is %q", off, result, &log)
			}
		})
	}
}
