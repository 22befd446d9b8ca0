package node

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/config"
	"github.com/stile-lock/stile/server/fencing"
)

func TestABusyLoopIsAliveAndAStuckOneIsNot(t *testing.T) {
	store, err := fencing.OpenStore(stateDir(t))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = store.Close() }()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		rt := NewRuntime(RuntimeConfig{
			Config: with(func(c *config.Config) { c.Self = -1 }), Addr: new(net.TCPAddr),
			Store: store, Wall: time.Now, Log: slog.New(slog.DiscardHandler), History: new(History),
			Clock: func() time.Duration { return time.Since(began) + time.Hour },
		})
		defer func() { _ = rt.Shutdown(context.Background()) }()
		want := func(when string, alive, responds bool) {
			t.Helper()
			asked := time.Now()
			notAlive, noResponse := rt.Alive(), rt.Responds()
			if (notAlive == nil) != alive || (noResponse == nil) != responds || time.Since(asked) > answerLimit {
				t.Errorf("%s: Alive is %v, and Responds is %v after %v", when, notAlive, noResponse, time.Since(asked))
			}
		}
		work := func(calls int, each time.Duration) {
			for range calls {
				rt.post(func(time.Duration) { time.Sleep(each) })
			}
		}

		time.Sleep(time.Minute)
		want("idle", true, true)
		work(posted, time.Second)
		time.Sleep(time.Minute)
		want("with a long queue of calls", true, false)
		time.Sleep(posted * time.Second)
		work(1, time.Minute)
		time.Sleep(standstillLimit)
		want("in one call that does not end", false, false)
		time.Sleep(time.Minute)
		want("after that call", true, true)
	})
}
