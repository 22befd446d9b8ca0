package node

import (
	"testing"
	"testing/synctest"
	"time"
)

// The ages show a job that hangs, and one that waits for it, while other keys come and go.
func TestOldest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := aloneNode(t, Config{})
		want := func(grant, waiter time.Duration) {
			t.Helper()
			ages := n.Ages()
			if *ages.Grant != grant || *ages.Waiter != waiter {
				t.Errorf("the oldest grant is %v old, the oldest waiter %v; want %v and %v", *ages.Grant, *ages.Waiter, grant, waiter)
			}
		}
		want(0, 0)
		a, b, c := talkTo(t, n), talkTo(t, n), talkTo(t, n)
		a.say("A hangs 0 600")
		a.hear("A hangs 1 600")
		time.Sleep(time.Minute)
		want(time.Minute, 0)
		b.say("A hangs 0 600")
		time.Sleep(time.Minute)
		c.say("A hangs 0 600")
		c.say("A other 0 600")
		c.hear("A other 2 600")
		time.Sleep(time.Minute)
		want(3*time.Minute, 2*time.Minute)
		a.say("K hangs 1 600") // renewed, and as old as before
		a.hear("K hangs 1 600")
		want(3*time.Minute, 2*time.Minute)
		a.say("R hangs 1")
		a.hear("R hangs 1")
		b.hear("A hangs 3 600")
		time.Sleep(time.Second)
		want(time.Minute+time.Second, time.Minute+time.Second)
	})
}
