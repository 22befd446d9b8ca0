package client

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"
)

// lender makes strings whose bytes the next request overwrites, as the web framework Fiber does.
type lender struct{ buffers [][]byte }

func (l *lender) lend(text string) string {
	buffer := []byte(text)
	l.buffers = append(l.buffers, buffer)
	return unsafe.String(&buffer[0], len(buffer))
}

func (l *lender) overwrite() {
	for _, buffer := range l.buffers {
		copy(buffer, strings.Repeat("x", len(buffer)))
	}
}

func TestALockOutlivesTheMemoryOfItsKey(t *testing.T) {
	detached := func(w *world) uint64 {
		_, token := w.must(w.client("n0:5625"), "k").Detach()
		return token
	}
	for name, acquire := range map[string]func(w *world, c *Client, key string) (*Lock, error){
		"Acquire":    func(_ *world, c *Client, key string) (*Lock, error) { return c.Acquire(bg, key) },
		"TryAcquire": func(_ *world, c *Client, key string) (*Lock, error) { return c.TryAcquire(bg, key) },
		"Resume":     func(w *world, c *Client, key string) (*Lock, error) { return c.Resume(bg, key, detached(w)) },
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				d := newNode()
				w.nodeServer("n0:5625", d, values)
				var memory lender
				l, err := acquire(w, w.client("n0:5625"), memory.lend("k"))
				check(t, err)
				memory.overwrite()
				ctx, cancel := context.WithTimeout(bg, time.Minute)
				defer cancel()
				l.Renew(ctx)
				check(t, l.Release(bg))
				time.Sleep(time.Second)
				if held, _ := d.left(); held != 0 || l.Key() != "k" {
					t.Errorf("%d keys are held, and the lock has the key %q", held, l.Key())
				}
			})
		})
	}
}

func TestLocksOutliveTheMemoryOfTheirKeys(t *testing.T) {
	virtual(t, func(w *world) {
		d := newNode()
		w.nodeServer("n0:5625", d)
		var memory lender
		keys := []string{memory.lend("b"), memory.lend("a")}
		locks, err := w.client("n0:5625").AcquireAll(bg, keys, Renewed())
		check(t, err)
		memory.overwrite()
		clear(keys)
		time.Sleep(time.Minute)
		if locks.Lock("a").Key() != "a" || locks.Lock("b").Key() != "b" || locks.Lock("x") != nil {
			t.Error("the locks have other keys")
		}
		check(t, locks.Release(bg))
		if held, _ := d.left(); held != 0 {
			t.Errorf("%d keys are held", held)
		}
	})
}

// The state of a key outlives the call that has made it, while other callers wait for that key.
func TestCallersThatReuseTheirBuffersExcludeEachOther(t *testing.T) {
	for _, opts := range [][]Option{nil, {FastRelease()}} {
		virtual(t, func(w *world) {
			d := newNode()
			w.nodeServer("n0:5625", d)
			c := w.client("n0:5625", opts...)
			var holders [2]atomic.Int32
			var callers sync.WaitGroup
			for caller := range uint64(4) {
				callers.Go(func() {
					random := rand.New(rand.NewPCG(caller, 0))
					buffer := make([]byte, 1)
					for range 50 {
						order := random.IntN(2)
						buffer[0] = "ab"[order]
						err := c.Do(bg, unsafe.String(&buffer[0], 1), func(context.Context, *Lock) error {
							defer holders[order].Add(-1)
							if holders[order].Add(1) > 1 {
								return errors.New("two holders")
							}
							time.Sleep(time.Millisecond)
							return nil
						}, Wait(time.Second))
						if err != nil {
							t.Error(err)
							return
						}
					}
				})
			}
			callers.Wait()
			time.Sleep(time.Second)
			if held, _ := d.left(); held != 0 || len(w.servers[0].openings()) != 2 {
				t.Errorf("%d keys are held, and the client has dialled at %v ms", held, w.servers[0].openings())
			}
		})
	}
}

func TestWhatIsSentAfterACallHasItsKey(t *testing.T) {
	for name, call := range map[string]func(ctx context.Context, c *Client, key string) error{
		"R k 7": func(ctx context.Context, c *Client, key string) error { return c.Release(ctx, key, 7) },
		"C k ":  func(ctx context.Context, c *Client, key string) error { return c.Do(ctx, key, noWork) },
	} {
		virtual(t, func(w *world) {
			s := w.server("n0:5625", silent)
			ctx, cancel := context.WithTimeout(bg, 100*time.Millisecond)
			defer cancel()
			var memory lender
			wantErr(t, call(ctx, w.client("n0:5625"), memory.lend("k")), context.DeadlineExceeded, MayHaveHappened)
			memory.overwrite()
			s.cut()
			time.Sleep(time.Second)
			last := s.seen("RC")[len(s.seen("RC"))-1]
			if last.ms <= 100 || !strings.HasPrefix(last.text, name) {
				t.Errorf("the last line is %v; want %q", last, name)
			}
		})
	}
}

func TestErrorsAndEventsOutliveTheMemoryOfTheirKey(t *testing.T) {
	ended, cancel := context.WithCancel(bg)
	cancel()
	for name, ctx := range map[string]context.Context{"an ended context": ended, "a closed client": bg, "no active node": bg} {
		virtual(t, func(w *world) {
			w.server("n0:5625", refusing, values)
			var events []Event
			c := w.client("n0:5625", OnEvent(func(_ context.Context, e Event) { events = append(events, e) }))
			if name == "a closed client" {
				check(t, c.Close())
			}
			var memory lender
			key := memory.lend("k")
			second := func(_ any, err error) error { return err }
			_, _, keepErr := c.Keep(ctx, key, 7, 0)
			errs := []error{
				second(c.Acquire(ctx, key)), second(c.AcquireAll(ctx, []string{key})), second(c.Holder(ctx, key)),
				second(c.Resume(ctx, key, 7)), keepErr, second(c.RunOnce(ctx, key, Period{}, noWork)),
				c.Release(ctx, key, 7), c.Lead(ended, key, noWork),
			}
			memory.overwrite()
			for _, err := range errs {
				if e, _ := errors.AsType[*Error](err); e == nil || e.Key != "k" {
					t.Errorf("%s: the error is %v", name, err)
				}
			}
			if len(events) == 0 || slices.ContainsFunc(events, func(e Event) bool { return e.Key != "k" }) {
				t.Errorf("%s: the events are %v", name, events)
			}
		})
	}
}

func TestAWatchAndAValueOutliveTheirMemory(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:5625", newNode(), values)
		c := w.client("n0:5625")
		var memory lender
		watch := c.Watch(bg, memory.lend("k"))
		value := Value(memory.lend("here"))
		memory.overwrite()
		w.must(c, "k", value)
		for holder, err := range watch {
			if err != nil || holder == nil || holder.Value != "here" {
				t.Errorf("the holder is %+v, with the error %v", holder, err)
			}
			break
		}
	})
}

func TestAClientOutlivesTheMemoryOfItsSettings(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(file, []byte("sesame"), 0o600))
	for _, secret := range []func(memory *lender) Option{
		func(memory *lender) Option { return Secret(memory.lend("sesame")) },
		func(memory *lender) Option { return SecretFile(memory.lend(file)) },
	} {
		virtual(t, func(w *world) {
			s := w.server("n0:5625", obliging)
			var memory lender
			c := w.client(memory.lend("n0:5625"), Name(memory.lend("me")), secret(&memory), Plaintext())
			memory.overwrite()
			time.Sleep(time.Second)
			s.cut()
			time.Sleep(5 * time.Second)
			w.must(c, "k")
			if hellos := texts(s.seen("H")); !slices.Equal(hellos, slices.Repeat([]string{"H 1 me sesame"}, 4)) {
				t.Errorf("the hellos are %q", hellos)
			}
		})
	}
}

func TestTheSecretOfCredentialsIsCopied(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.server("n0:5625", obliging)
		var memory lender
		secret := memory.lend("sesame")
		credentials := Credentials(func(context.Context) (string, *tls.Config, error) { return secret, nil, nil })
		otherHasSecret := make(chan struct{}, 1)
		w.client("n0:5625,n1:5625", credentials, Plaintext(), func(c *config) {
			c.lookUp = func(_ context.Context, host string) ([]string, error) {
				time.Sleep(100 * time.Millisecond)
				if host == "n1" {
					otherHasSecret <- struct{}{}
				} else {
					<-otherHasSecret
					memory.overwrite()
				}
				return []string{host}, nil
			}
		})
		if hellos := texts(s.seen("H")); len(hellos) != 1 || !strings.HasSuffix(hellos[0], " sesame") {
			t.Errorf("the hellos are %q", hellos)
		}
	})
}
