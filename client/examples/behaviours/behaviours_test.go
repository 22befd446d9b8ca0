package behaviours

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/server/stiletest"
)

// behaviour is an entry of behaviours.json.
type behaviour struct {
	Case, Result string
	Except       map[string]string
	Share        int
	WaitUS       int `json:"wait_us"`
}

// plays has a function for each case, which returns the result in the words of the data.
var plays = map[string]func(*stage) string{
	"server-dies-in-block":       serverDiesInBlock,
	"once-with-share":            onceWithShare,
	"lead-with-share":            leadWithShare,
	"detach-after-release":       detachAfterRelease,
	"once-releases-its-lock":     onceReleasesItsLock,
	"wait-below-a-millisecond":   waitBelowAMillisecond,
	"run-if-free-when-free":      runIfFree,
	"run-if-free-when-busy":      runIfFreeWhenBusy,
	"run-if-free-work-times-out": runIfFreeWorkTimesOut,
	"resume-twice":               resumeTwice,
	"resume-after-detach":        resumeAfterDetach,
}

func TestBehaviours(t *testing.T) {
	data, err := os.ReadFile("../../../protocol/testdata/vectors/behaviours.json")
	check(t, err)
	var all []behaviour
	check(t, json.Unmarshal(data, &all))
	if len(all) < len(plays) {
		t.Errorf("the data has %d cases, and the test %d", len(all), len(plays))
	}
	for _, b := range all {
		t.Run(b.Case, func(t *testing.T) {
			play := plays[b.Case]
			if play == nil {
				t.Fatal("the test doesn't know this case")
			}
			synctest.Test(t, func(t *testing.T) {
				got := play(&stage{behaviour: b, t: t, server: stiletest.NewServer(t)})
				want := cmp.Or(b.Except["go"], b.Result)
				if got != want {
					t.Errorf("got %q, want %q", got, want)
				}
			})
		})
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// stage is a server, and the warnings of its clients.
type stage struct {
	behaviour
	t      *testing.T
	server *stiletest.Server

	mu  sync.Mutex
	log strings.Builder
}

func (s *stage) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

func (s *stage) warnings() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.String()
}

func (s *stage) client() *client.Client {
	log := slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn}))
	c, err := client.Dial(s.t.Context(), s.server.Addr, client.Dialer(s.server.Dial), client.Logger(log))
	check(s.t, err)
	s.t.Cleanup(func() { check(s.t, c.Close()) })
	return c
}

func (s *stage) hold(key string) *client.Lock {
	lock, err := s.client().Acquire(s.t.Context(), key)
	check(s.t, err)
	return lock
}

// outcome names an error. It returns success for nil.
func outcome(err error, success string) string {
	switch {
	case err == nil:
		return success
	case errors.Is(err, client.ErrUndelivered):
		return "undelivered"
	case errors.Is(err, client.ErrInvalid):
		return "invalid"
	case errors.Is(err, client.ErrTimeout):
		return "not-granted"
	case errors.Is(err, client.ErrAlreadyResumed) && errors.Is(err, client.ErrNotHeld):
		return "already-resumed"
	case errors.Is(err, client.ErrNotHeld):
		return "not-held"
	}
	return err.Error()
}

func succeed(context.Context, *client.Lock) error { return nil }

func serverDiesInBlock(s *stage) string {
	err := s.client().Do(s.t.Context(), "k", func(context.Context, *client.Lock) error {
		s.server.Kill(0)
		return nil
	})
	return outcome(err, "returns")
}

func (s *stage) once(job func(context.Context, *client.Lock) error, opts ...client.AcquireOption) string {
	result, err := s.client().RunOnce(s.t.Context(), "k", client.Hour(time.UTC), job, opts...)
	switch {
	case result.Ran:
		return outcome(err, "ran")
	case result.Busy:
		return outcome(err, "busy")
	}
	return outcome(err, "skipped")
}

func onceWithShare(s *stage) string {
	var results []string
	for range 3 {
		results = append(results, s.once(succeed, client.Share(s.Share), client.Wait(-1)))
	}
	return strings.Join(results, ",")
}

func leadWithShare(s *stage) string {
	ctx, resign := context.WithCancel(s.t.Context())
	var candidates sync.WaitGroup
	defer candidates.Wait()
	defer resign()
	var leaders atomic.Int64
	for range 3 {
		c := s.client()
		candidates.Go(func() {
			_ = c.Lead(ctx, "k", func(ctx context.Context, _ *client.Lock) error { // it ends with the context's error
				leaders.Add(1)
				<-ctx.Done()
				return nil
			}, client.Share(s.Share))
		})
	}
	time.Sleep(time.Minute)
	return fmt.Sprint(leaders.Load(), "-leaders")
}

func (s *stage) resume(key string, token uint64) string {
	_, err := s.client().Resume(s.t.Context(), key, token)
	return outcome(err, "resumed")
}

func detachAfterRelease(s *stage) string {
	lock := s.hold("k")
	check(s.t, lock.Release(s.t.Context()))
	result := s.resume(lock.Detach())
	if result == "not-held" {
		return "resume-fails"
	}
	return result
}

func onceReleasesItsLock(s *stage) string {
	first := s.once(func(ctx context.Context, lock *client.Lock) error { return lock.Release(context.WithoutCancel(ctx)) })
	if strings.Contains(s.warnings(), "the job ran, but that is not recorded") {
		first += "-and-warns"
	}
	return first + "," + s.once(succeed)
}

func waitBelowAMillisecond(s *stage) string {
	s.hold("k")
	_, err := s.client().Acquire(s.t.Context(), "k", client.Wait(time.Duration(s.WaitUS)*time.Microsecond))
	return outcome(err, "granted")
}

func runIfFree(s *stage) string {
	called := false
	ran, err := s.client().RunIfFree(s.t.Context(), "k", func(context.Context, *client.Lock) error {
		called = s.server.Held("k")
		return nil
	})
	switch {
	case ran != called:
		return fmt.Sprintf("it reports %v, but the work had the lock: %v", ran, called)
	case ran:
		return outcome(err, "ran")
	case s.warnings() != "":
		return s.warnings()
	}
	return outcome(err, "skipped-silently")
}

func runIfFreeWhenBusy(s *stage) string {
	s.hold("k")
	return runIfFree(s)
}

func runIfFreeWorkTimesOut(s *stage) string {
	s.hold("other")
	c := s.client()
	_, err := c.RunIfFree(s.t.Context(), "k", func(ctx context.Context, _ *client.Lock) error {
		return c.Do(ctx, "other", succeed, client.Wait(-1))
	})
	return outcome(err, "no error")
}

func resumeTwice(s *stage) string {
	key, token := s.hold("k").Detach()
	return s.resume(key, token) + "," + s.resume(key, token)
}

func resumeAfterDetach(s *stage) string {
	key, token := s.hold("k").Detach()
	c := s.client()
	lock, err := c.Resume(s.t.Context(), key, token)
	check(s.t, err)
	lock.Detach()
	check(s.t, c.Close())
	return "resumed," + s.resume(key, token)
}
