package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// After a pause of the process, nothing may use the lock table before the cluster's rules have
// looked at the clock, as another node may be active by now.
func TestOnlyTheRolesEndAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 100 * time.Millisecond
		start := time.Now()
		clock := func() time.Duration { return time.Since(start) }
		n := aloneNode(t, Config{Cluster: &Cluster{Clock: clock, PauseLimit: limit}})
		time.Sleep(2 * limit)

		broken := make(chan error, 1)
		go func() {
			_, err := n.Break(context.Background(), []byte("k"), 1, "")
			broken <- err
		}()
		synctest.Wait()
		n.Passed(0)
		select {
		case err := <-broken:
			t.Fatalf("the lock table was used before the rules had looked at the clock: %v", err)
		case <-time.After(time.Minute):
		}
		n.Passed(clock())
		if err := <-broken; !errors.Is(err, ErrNoActive) {
			t.Errorf("error is %v, want %v", err, ErrNoActive)
		}
	})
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
