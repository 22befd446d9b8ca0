package client

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestEvents(t *testing.T) {
	type scene struct {
		*world
		c, other *Client
		s        *server
	}
	broken := func(x scene) func(context.Context, *Lock) error {
		return func(_ context.Context, l *Lock) error { return x.other.Release(bg, l.Key(), l.Token()) }
	}
	for name, test := range map[string]struct {
		run  func(x scene)
		want string
	}{
		"a block after a wait": {func(x scene) {
			x.must(x.other, "k", Lease(time.Second))
			_ = x.c.Do(bg, "k", func(context.Context, *Lock) error { time.Sleep(time.Minute); return nil })
		}, "wait k 1s, hold k 1m0s"},
		"a timeout": {func(x scene) {
			x.must(x.other, "k")
			_, _ = x.c.Acquire(bg, "k", Wait(time.Second))
		}, "wait k 1s error"},
		"an ended lease and a late release": {func(x scene) {
			l := x.must(x.c, "k", Lease(time.Second))
			time.Sleep(time.Minute)
			_ = l.Release(bg)
		}, "wait k 0s, loss k 0s error, hold k 990ms"},
		"a loss that the fast release finds": {func(x scene) {
			check(x.t, x.c.Do(bg, "k", broken(x)))
		}, "wait k 0s, hold k 0s, loss k 0s error"},
		"a loss that a release finds": {func(x scene) {
			l := x.must(x.c, "k")
			_, _ = broken(x)(bg, l), l.Release(bg)
		}, "wait k 0s, hold k 0s, loss k 0s error"},
		"detach, resume and close": {func(x scene) {
			key, token := x.must(x.c, "k").Detach()
			_, _ = x.c.Resume(bg, key, token, Lease(time.Hour))
			time.Sleep(time.Second)
			_ = x.c.Close()
		}, "wait k 0s, hold k 0s, hold k 1s"},
		"several keys, of which one is given back": {func(x scene) {
			x.must(x.other, "a", Lease(time.Second))
			_ = x.c.DoAll(bg, []string{"a", "b"}, func(context.Context, *Locks) error { return nil })
		}, "wait a 1s, wait b 1s, hold a 0s, hold b 0s"},
		"several keys in vain": {func(x scene) {
			x.must(x.other, "b")
			_, _ = x.c.AcquireAll(bg, []string{"a", "b", "c"}, Wait(-1))
		}, "wait b 0s error"},
		"once": {func(x scene) {
			_, _ = x.c.RunOnce(bg, "k", Every(2*time.Minute), noWork)
		}, "wait k 0s, hold k 0s"},
		"once, which lets the lease run out": {func(x scene) {
			_, _ = x.c.RunOnce(bg, "k", Every(time.Second), noWork, Share(2))
		}, "wait k 0s, hold k 0s"},
		"a reconnect": {func(x scene) { x.s.conns[0].Reset() }, "reconnect n0:5625 3s"},
	} {
		virtual(t, func(w *world) {
			var mu sync.Mutex
			var got []string
			x := scene{world: w, s: w.nodeServer("n0:5625", newNode(), values)}
			x.c = w.client("n0:5625", FastRelease(), OnEvent(func(_ context.Context, e Event) {
				_ = x.c.Connected() // would hang under the client's mutex
				text := fmt.Sprintf("%v %s%s %v", e.Kind, e.Key, e.Addr, e.Duration)
				if e.Err != nil {
					text += " error"
				}
				if none := e.Kind == EventReconnect || e.Kind == EventWait && e.Err != nil; none != (e.Token == 0) {
					t.Errorf("%s: the token is wrong: %+v", name, e)
				}
				mu.Lock()
				defer mu.Unlock()
				got = append(got, text)
			}))
			synctest.Wait()
			x.other = w.client("n0:5625")
			synctest.Wait() // for its second connection
			test.run(x)
			time.Sleep(3 * time.Minute)
			mu.Lock()
			defer mu.Unlock()
			if got := strings.Join(got, ", "); got != test.want {
				t.Errorf("%s: %s; want %s", name, got, test.want)
			}
		})
	}
}

func TestPanicOfTheHookIsLogged(t *testing.T) {
	virtual(t, func(w *world) {
		w.server("n0:5625", obliging)
		var log strings.Builder
		c := w.client("n0:5625", Logger(slog.New(slog.NewTextHandler(&log, nil))), OnEvent(func(context.Context, Event) { panic("oops") }))
		check(t, c.Do(bg, "k", noWork))
		if strings.Count(log.String(), "reason=oops") != 2 || !strings.Contains(log.String(), "TestPanicOfTheHookIsLogged.func") {
			t.Errorf("the log is %q", log.String())
		}
	})
}
