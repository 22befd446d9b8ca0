package client

import (
	"context"
	"runtime"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// This is the warning of work that outlives its lock (SPEC.md 13.32).

const overruns = "still runs after the loss of its lock"

// blocks are the calls that run work under the key k.
var blocks = map[string]func(c *Client, work func(context.Context), opts ...AcquireOption){
	"Do": func(c *Client, work func(context.Context), opts ...AcquireOption) {
		_ = c.Do(bg, "k", func(ctx context.Context, _ *Lock) error { work(ctx); return nil }, opts...)
	},
	"DoAll": func(c *Client, work func(context.Context), opts ...AcquireOption) {
		_ = c.DoAll(bg, []string{"k", "k2"}, func(ctx context.Context, _ *Locks) error { work(ctx); return nil }, opts...)
	},
	"RunOnce": func(c *Client, work func(context.Context), opts ...AcquireOption) {
		_, _ = c.RunOnce(bg, "k", Every(time.Minute), func(ctx context.Context, _ *Lock) error { work(ctx); return nil }, opts...)
	},
	"Lead": func(c *Client, work func(context.Context), opts ...AcquireOption) {
		candidate, stop := context.WithCancel(bg)
		defer stop()
		_ = c.Lead(candidate, "k", func(ctx context.Context, _ *Lock) error { work(ctx); stop(); return nil }, opts...)
	},
}

func refusingKeeps(c *sconn, r request4) {
	if r.op == protocol.OpKeep {
		c.send("E K %s not-held", r.key)
		return
	}
	obliging(c, r)
}

func TestWorkThatOutlivesItsLockIsLoggedOnce(t *testing.T) {
	for name, block := range blocks {
		for cause, lose := range map[string]func(*server, *Client){
			"a break":   func(s *server, _ *Client) { s.script(refusingKeeps) },
			"an outage": func(s *server, _ *Client) { s.stop() },
			"max_hold":  func(*server, *Client) {},
			"closing":   func(_ *server, c *Client) { go func() { _ = c.Close() }() },
		} {
			t.Run(name+" after "+cause, func(t *testing.T) {
				virtual(t, func(w *world) {
					var log warnings
					s := w.server("a:1", obliging)
					c := w.client("a:1", log.option())
					block(c, func(ctx context.Context) {
						lose(s, c)
						<-ctx.Done()
						time.Sleep(overrunAfter - time.Millisecond)
						log.want(t, 0, overruns)
						time.Sleep(2 * time.Millisecond)
						log.want(t, 1, overruns)
						time.Sleep(time.Minute)
					}, MaxHold(40*time.Second))
					log.want(t, 1, overruns+`: it must return when its context ends" key=k`)
				})
			})
		}
	}
}

func TestWorkThatEndsInTimeIsNotLogged(t *testing.T) {
	for name, block := range blocks {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				var log warnings
				s := w.server("a:1", obliging)
				block(w.client("a:1", log.option()), func(ctx context.Context) {
					s.script(refusingKeeps)
					<-ctx.Done()
					s.script(silent) // the release takes long
					time.Sleep(overrunAfter - time.Millisecond)
				})
				time.Sleep(time.Minute)
				log.want(t, 0, overruns)
			})
		})
	}
}

func TestWorkWithoutALossIsNotLogged(t *testing.T) {
	virtual(t, func(w *world) {
		var log warnings
		s := w.server("a:1", obliging)
		c := w.client("a:1", log.option())
		_ = c.Do(bg, "released", func(_ context.Context, lock *Lock) error {
			_ = lock.Release(bg)
			time.Sleep(time.Minute)
			return nil
		})
		handles, err := c.AcquireAll(bg, []string{"a", "b"})
		wantErr(t, err, nil, Happened)
		s.script(refusingKeeps)
		<-handles.Context().Done()
		time.Sleep(time.Minute)
		log.want(t, 0, overruns)
	})
}

// t.Fatal in a hook is such an end.
func TestHookThatEndsItsGoroutineLeavesNoLock(t *testing.T) {
	for name, block := range blocks {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				s := w.server("a:1", obliging)
				c := w.client("a:1", OnEvent(func(_ context.Context, e Event) {
					if e.Kind == EventWait {
						runtime.Goexit()
					}
				}))
				go block(c, func(context.Context) { t.Error("the work has begun") })
				time.Sleep(time.Minute)
				if acquires, releases := s.seen("A"), s.seen("R"); len(acquires) == 0 || len(acquires) != len(releases) {
					t.Errorf("the client has sent %v and %v", texts(acquires), texts(releases))
				}
			})
		})
	}
}
