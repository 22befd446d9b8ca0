package load_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/tools/internal/fake"
	"github.com/stile-lock/stile/tools/internal/load"
)

// library is a client library and its server in one. It can be wrong.
type library struct {
	keys   sync.Map // of channels, which are full while the key is held
	tokens atomic.Uint64
	losses load.Losses

	lastToken uint64        // is given again and again
	steal     bool          // grants held keys
	losing    bool          // loses a connection in every acquire
	stuck     time.Duration // the first release takes effect so late
	release   error
}

type lock struct {
	*library
	held  chan struct{}
	token uint64
}

func (l *library) acquire(ctx context.Context, slot int, key string, _ time.Duration) (load.Lock, error) {
	held := make(chan struct{}, 1)
	if shared, _ := l.keys.LoadOrStore(key, held); !l.steal {
		held = shared.(chan struct{})
	}
	select {
	case held <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	time.Sleep(time.Millisecond + time.Duration(slot)*time.Microsecond) // never two grants at once
	if l.losing {
		fmt.Fprintln(&l.losses, "stile: connection lost")
	}
	token := l.tokens.Add(1)
	if l.lastToken > 0 {
		token = min(token, l.lastToken)
	}
	return lock{l, held, token}, nil
}

func (l lock) Token() uint64 { return l.token }

func (l lock) Release(context.Context) error {
	if l.token == 1 {
		time.AfterFunc(l.stuck, func() { <-l.held })
	} else {
		<-l.held
	}
	return l.release
}

func (l *library) run(t *testing.T, p load.Plan) (r *load.Result, err error) {
	synctest.Test(t, func(t *testing.T) {
		load.Virtual(t, nil)
		p.Connections, p.Depth, p.Duration = 2, 2, time.Second
		r, err = load.Library{Acquire: l.acquire, Losses: &l.losses}.Run(t.Context(), p)
	})
	return r, err
}

func TestLibrary(t *testing.T) {
	for name, p := range map[string]load.Plan{
		"closed loop": {},
		"contended":   {HotKeys: 2, Contended: 1, Hold: 2 * time.Millisecond},
		"cancelled":   {HotKeys: 2, Contended: 1, Hold: 2 * time.Millisecond, Cancel: 0.5},
		"open loop":   {Rate: 500, Warmup: time.Second},
		"overloaded":  {Rate: 20_000},
	} {
		r, err := new(library).run(t, p)
		if err != nil {
			t.Fatal(name, err)
		}
		if r.Pairs < 100 || (r.Cancelled > 0) != (p.Cancel > 0) || (r.Overdue > 0) != (p.Rate > 10_000) {
			t.Errorf("%s: %+v", name, r)
		}
		if p.Rate > 0 && math.Abs(float64(r.Acquire.Count)-p.Rate) > 5 {
			t.Errorf("%s: %d acquires, %g were due", name, r.Acquire.Count, p.Rate)
		}
	}
}

// What a failover may do is counted after a lost connection, and is an error otherwise.
func TestLibraryFaults(t *testing.T) {
	notHeld := errors.New("not held")
	for name, c := range map[string]struct {
		*library
		failed, doubled bool
		err             string
	}{
		"refused release":           {library: &library{release: notHeld}, err: "not held"},
		"refused release, failover": {library: &library{release: notHeld, losing: true}, failed: true},
		"undelivered release":       {library: &library{release: client.ErrUndelivered}, failed: true},
		"two holders":               {library: &library{steal: true}, err: "another client holds it"},
		"two holders, failover":     {library: &library{steal: true, losing: true}, doubled: true},
		"repeated token, failover":  {library: &library{lastToken: 50, losing: true}, err: "token 50 is granted after token 50"},
		"lost release":              {library: &library{stuck: 30 * time.Second}, err: "no answer 10s after"},
		"lost release, failover":    {library: &library{stuck: 30 * time.Second, losing: true}},
		"endless lease, failover":   {library: &library{stuck: time.Hour, losing: true}, err: "no answer 40s after"},
	} {
		r, err := c.run(t, load.Plan{HotKeys: 1, Contended: 1, Hold: 5 * time.Millisecond})
		switch {
		case (err == nil) != (c.err == "") || !strings.Contains(fmt.Sprint(err), c.err):
			t.Errorf("%s: the error is %v, want %q", name, err, c.err)
		case (r == nil) != errors.Is(err, load.ErrWrong):
			t.Errorf("%s: the result is %+v after %v", name, r, err)
		case err == nil && ((r.Failed > 0) != c.failed || (r.Doubled > 0) != c.doubled || (r.ConnectionsLost > 0) != c.losing):
			t.Errorf("%s: %+v", name, r)
		}
	}
}

// interrupt ends a run after 850 ms, and returns how long it went on.
func interrupt(t *testing.T, s *fake.Server, d load.Driver, p load.Plan) (r *load.Result, after time.Duration, err error) {
	synctest.Test(t, func(t *testing.T) {
		load.Virtual(t, s.Dial)
		defer s.Wait()
		end := time.Now().Add(850 * time.Millisecond)
		ctx, cancel := context.WithDeadline(t.Context(), end)
		defer cancel()
		p.Connections, p.Depth, p.Duration = 4, 4, time.Minute
		r, err = d.Run(ctx, p)
		after = time.Since(end)
	})
	return r, after, err
}

// An interrupted run releases its locks at once, and returns what it has measured.
func TestInterrupted(t *testing.T) {
	for _, p := range []load.Plan{
		{},
		{Warmup: time.Second},
		{Rate: 5},
		{Hold: 20 * time.Second},
		{Hold: 20 * time.Second, Rate: 500},
		{Hold: 100 * time.Millisecond, Contended: 0.5, HotKeys: 2, Cancel: 0.5},
	} {
		for _, d := range []load.Driver{
			load.Raw{Wire: load.Stile{}},
			load.Raw{Wire: load.Stile{Nonces: true}},
			load.Library{Acquire: new(library).acquire},
		} {
			s := &fake.Server{Service: 2 * time.Millisecond}
			r, after, err := interrupt(t, s, d, p)
			if fmt.Sprint(err) != "interrupted" || s.Held() != 0 || after > 500*time.Millisecond {
				t.Errorf("%+v, %+v: %v after %v, with %d held keys", d, p, err, after, s.Held())
			}
			if (r == nil) != (p.Warmup > 0) || r != nil && (math.Abs(r.Seconds-0.85) > 0.01 || r.Acquire.Count == 0) {
				t.Errorf("%+v, %+v: %+v", d, p, r)
			}
		}
	}
}

func TestInterruptedInSilence(t *testing.T) {
	silent := &fake.Server{Spoil: func(int, string, string) string { return "" }}
	_, after, err := interrupt(t, silent, load.Raw{Wire: load.Stile{}}, load.Plan{})
	if after != 2*time.Second || !strings.Contains(fmt.Sprint(err), "may be held for 30s") {
		t.Errorf("%v after %v", err, after)
	}
}
