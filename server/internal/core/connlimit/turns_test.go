package connlimit

import (
	"testing"
	"time"
)

func TestWhoWaitsForTheTurnOfTheNode(t *testing.T) {
	w := newWorld(t)
	c := w.open(1, nil)
	for batch, want := range map[Batch]bool{
		{}:                             false,
		{First: true, Contended: true}: false,
		{First: true, Contended: true, AwaitsCommit: true}: true,
		{Contended: true}: true,
	} {
		if got := c.TurnsFor(w.now, batch); got != (Turns{OfNode: want}) {
			t.Errorf("%+v: %+v", batch, got)
		}
	}
}

func TestAccountsTakeTurnsOnlyWhileTheyShareTheNode(t *testing.T) {
	w := newWorld(t)
	busy, calm, without := w.open(1, w.busy), w.open(1, w.calm), w.open(1, nil)
	later := Batch{Authorized: true}
	want := func(when string, c *Conn, b Batch, turn bool) {
		t.Helper()
		if got := c.TurnsFor(w.now, b); got != (Turns{OfAccount: turn}) {
			t.Errorf("%s: %+v", when, got)
		}
	}
	want("one request", calm, Batch{Authorized: true, First: true}, false)
	want("a few requests", busy, Batch{Authorized: true, First: true, Unhandled: burstBytes - 1}, false)
	want("a burst", busy, Batch{Authorized: true, First: true, Unhandled: burstBytes}, true)
	w.pass(tenantsFor - time.Nanosecond)
	want("its next batch", busy, later, true)
	w.pass(time.Nanosecond)
	want("the other account is idle", busy, later, false)
	want("a stranger", without, Batch{}, false)
	want("does not count", busy, later, false)
	want("a client without an account has no turns", without, later, false)
	want("but counts", busy, later, true)
}
