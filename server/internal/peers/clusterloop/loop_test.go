package clusterloop

import (
	"sync/atomic"
	"testing"
	"time"
)

// A standby that gets more data than it can apply handles heartbeats before the next frame.
func TestMessagesComeBeforeData(t *testing.T) {
	l, _ := start(t, configOf(t, unreachablePeers))
	const frames = 1000
	applied, late := 0, 0 // of the loop
	done := make(chan struct{})
	for range 4 {
		go func() {
			for {
				select {
				case l.frames <- func(time.Duration) {
					applied++
					at := applied
					l.posts <- func(time.Duration) {
						if applied != at {
							late++
						}
						if at == frames {
							close(done)
						}
					}
				}:
				case <-l.quit:
					return
				}
			}
		}()
	}
	select {
	case <-done:
	case <-time.After(patience):
		t.Fatal("the loop hangs")
	}
	l.Close()
	if late > 0 {
		t.Errorf("%d of %d messages waited for more than a frame", late, applied)
	}
}

// After a pause of the process, nothing may use the lock table before the member has looked at the clock, as
// another node may be active by now. The loop also runs functions that don't look at the clock, and these must not count.
func TestOnlyTheMemberEndsAPause(t *testing.T) {
	cfg := configOf(t, unreachablePeers)
	var now atomic.Int64
	now.Store(int64(time.Hour))
	cfg.Clock = func() time.Duration { return time.Duration(now.Load()) }
	l, n := start(t, cfg)
	l.Close() // from here on the test is the loop
	woke := time.Duration(now.Add(int64(time.Minute)))

	l.pass(func(time.Duration) {})
	if passed := time.Duration(n.passed.Load()); passed >= woke {
		t.Fatalf("the node was told %v, though the member has not looked at the clock since before %v", passed, woke)
	}
	l.pass(l.member.Tick)
	if passed := time.Duration(n.passed.Load()); passed < woke {
		t.Errorf("the node was told %v after a tick at %v", passed, woke)
	}
}

// A request for the status may be the first thing that the loop does after a pause of the process.
func TestStatusFollowsALookAtTheClock(t *testing.T) {
	cfg := configOf(t, unreachablePeers)
	cfg.Heartbeat, cfg.FailureTimeout = time.Hour, 5*time.Hour // no regular tick comes during the test
	var now atomic.Int64
	now.Store(int64(time.Hour))
	cfg.Clock = func() time.Duration { return time.Duration(now.Load()) }
	l, _ := start(t, cfg)
	if !l.Status().Starting {
		t.Fatal("a new node is not starting")
	}
	now.Add(int64(24 * time.Hour))
	if l.Status().Starting {
		t.Error("the status is that from before the pause")
	}
}
