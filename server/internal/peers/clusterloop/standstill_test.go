package clusterloop

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestABusyLoopIsAliveAndAStuckOneIsNot(t *testing.T) {
	cfg := configOf(t, nil)
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		cfg.Clock = func() time.Duration { return time.Since(began) + time.Hour }
		l, _ := start(t, cfg)
		want := func(when string, alive, responds bool) {
			t.Helper()
			asked := time.Now()
			notAlive, noResponse := l.Alive(), l.Responds()
			if (notAlive == nil) != alive || (noResponse == nil) != responds || time.Since(asked) > answerLimit {
				t.Errorf("%s: Alive is %v, and Responds is %v after %v", when, notAlive, noResponse, time.Since(asked))
			}
		}
		work := func(calls int, each time.Duration) {
			for range calls {
				l.post(func(time.Duration) { time.Sleep(each) })
			}
		}

		time.Sleep(time.Minute)
		want("idle", true, true)
		work(maxPosted, time.Second)
		time.Sleep(time.Minute)
		want("with a long queue of calls", true, false)
		time.Sleep(maxPosted * time.Second)
		work(1, time.Minute)
		time.Sleep(standstillLimit)
		want("in one call that does not end", false, false)
		time.Sleep(time.Minute)
		want("after that call", true, true)
	})
}
