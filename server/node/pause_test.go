package node

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/cluster"
	"github.com/stile-lock/stile/server/config"
	"github.com/stile-lock/stile/server/fencing"
)

// After a pause of the process, nothing may use the lock table before the cluster's rules have
// looked at the clock, as another node may be active by now. The loop also runs functions that don't
// look at the clock, and these must not count. So the test runs one that does nothing.
func TestOnlyTheRolesEndAPause(t *testing.T) {
	list, err := cluster.Parse("127.0.0.1:1,127.0.0.1:2")
	if err != nil {
		t.Fatal(err)
	}
	store, err := fencing.OpenStore(stateDir(t))
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	const heartbeat = 100 * time.Millisecond
	h := NewRuntime(RuntimeConfig{
		Config: with(func(c *config.Config) { c.PeerList, c.Self, c.Heartbeat = list, 0, heartbeat }),
		Store:  store, Wall: time.Now, Log: slog.New(slog.DiscardHandler), History: new(History),
	})
	defer h.Node().Shutdown(context.Background())
	h.Close() // from here on the test is the loop, and does not look at the clock
	time.Sleep(2 * heartbeat)

	broken := make(chan error, 1)
	go func() {
		_, err := h.Node().Break(context.Background(), []byte("k"), 1)
		broken <- err
	}()
	h.pass(func(time.Duration) {})
	select {
	case err := <-broken:
		t.Fatalf("the lock table was used before the rules had looked at the clock: %v", err)
	case <-time.After(heartbeat / 2):
	}
	for {
		h.pass(func(now time.Duration) { h.member.Tick(now) })
		select {
		case err := <-broken:
			if !errors.Is(err, ErrNoActive) {
				t.Errorf("error is %v, want %v", err, ErrNoActive)
			}
			return
		case <-time.After(heartbeat / 10):
		}
	}
}

// Under overload the loop is late as well. Waiting for it must not add to the load.
func TestNobodyPollsForTheLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var polls atomic.Int64
		n := New(Config{Config: with(), Cluster: &Cluster{Clock: func() time.Duration {
			polls.Add(1)
			return time.Hour
		}}})
		defer n.Shutdown(context.Background())
		var waiting sync.WaitGroup
		for range 1000 {
			waiting.Go(n.waitForLoop)
		}
		synctest.Wait()
		polls.Store(0)
		time.Sleep(time.Second)
		if got := polls.Load(); got != 0 {
			t.Errorf("%d polls in a second", got)
		}
		n.Passed(time.Hour)
		waiting.Wait()
	})
}
