package connlimit

import (
	"fmt"
	"testing"
	"time"
)

func TestWhatARestrictedConnectionIsServed(t *testing.T) {
	const acquire, keep = "A calm/k 0 30", "K calm/k 1 30"
	for _, c := range []struct {
		hello  bool
		before string
		line   string
		want   Verdict
		state  State
		stays  time.Duration
		told   string
	}{
		{false, "", "H 1 me calm", Serve, Restricted, AfterOpening, TooMany},
		{false, "", "P x", Skip, AwaitingPlace, afterAcquire, TooMany},
		{false, "", keep, Skip, AwaitingPlace, afterAcquire, TooMany},
		{true, "", "P x", Serve, Restricted, afterHello, TooMany},
		{true, "", keep, Serve, Restricted, AfterChange, ""},
		{true, "", "R calm/k 1", Serve, Restricted, AfterChange, ""},
		{true, "", "F calm/k 1 30 =done", Serve, Restricted, AfterChange, ""},
		{true, "", "U calm/k 1", Serve, Restricted, AfterChange, ""},
		{true, "", "C calm/k n", Serve, Restricted, AfterChange, ""},
		{true, "", acquire, Skip, AwaitingPlace, afterAcquire, TooMany},
		{true, "", "A calm/k 0.5 30", Skip, AwaitingPlace, afterAcquire, TooMany},
		{true, "", "A calm/k 0.499 30", Skip, AwaitingPlace, afterTry, TooMany},
		{true, "", "A calm/k -1 30", Skip, AwaitingPlace, afterTry, TooMany},
		{true, "", "K calm/k", Skip, AwaitingPlace, afterTry, TooMany},
		{true, keep, acquire, Skip, AwaitingPlace, afterAcquire, TooMany},
		{true, acquire, keep, Serve, AwaitingPlace, afterAcquire, TooMany},
		{true, acquire, "P x", Serve, AwaitingPlace, afterAcquire, TooMany},
		{true, acquire, "C calm/k n", Skip, Refused, afterAcquire, TooMany},
		{true, acquire, "H 1 me calm", Skip, Refused, afterAcquire, TooMany},
		{true, acquire, "A calm/k -1 30", Skip, Refused, afterAcquire, TooMany},
	} {
		w := newWorld(t)
		w.fill()
		conn := w.open(1, nil)
		if c.hello {
			conn = w.open(1, w.calm)
		}
		if c.before != "" {
			w.screen(conn, c.before)
		}
		verdict := w.screen(conn, c.line)
		got := fmt.Sprint(verdict, conn.State(), time.Duration(conn.deadline-w.now), conn.Reject())
		if want := fmt.Sprint(c.want, c.state, c.stays, c.told); got != want {
			t.Errorf("%q after %q, hello %t: %s, want %s", c.line, c.before, c.hello, got, want)
		}
	}
}

func TestOnlyHandshakesAndTheFirstHelloGiveMoreTime(t *testing.T) {
	w := newWorld(t)
	w.fill()
	c := w.open(1, nil)
	w.pass(time.Second)
	c.Ready(w.now)
	w.want("after the handshake", c, Restricted, AfterOpening)
	for _, left := range []time.Duration{afterHello, afterHello - time.Millisecond} {
		c.SetAccount(w.now, w.calm)
		c.SaidHello(w.now)
		w.want("after a hello", c, Restricted, left)
		w.pass(time.Millisecond)
	}
}

func TestAFreePlaceEndsARestriction(t *testing.T) {
	w := newWorld(t)
	placed := w.fill()
	asksLater, asksNow, asksTooLong := w.open(1, w.calm), w.open(1, w.calm), w.open(1, w.calm)
	look := func(when string, c *Conn, want string) {
		t.Helper()
		lines, readOn := c.LookForPlace(w.now)
		if got := fmt.Sprintf("%s %t", lines, readOn); got != want {
			t.Errorf("%s: %s, want %s", when, got, want)
		}
	}
	w.screen(asksNow, "A calm/k 0 30")
	w.screen(asksTooLong, "A calm/k -1 30")
	w.want("it polls", asksNow, AwaitingPlace, lookEvery)
	w.pass(afterTry - time.Millisecond)
	w.want("but not beyond its time", asksTooLong, AwaitingPlace, time.Millisecond)
	look("no place is free", asksNow, "[] true")
	w.pass(time.Millisecond)
	placed[0].Close()
	look("its time is over", asksTooLong, "[] false")
	look("it has asked for nothing", asksLater, "[] false")
	look("a place is free", asksNow, "[A calm/k 0 30] true")
	w.want("it has that place", asksNow, Placed, 0)
	if told := asksNow.Reject(); told != "" {
		t.Errorf("at its end it is told %q", told)
	}

	w.screen(asksLater, "K calm/k 1 30")
	placed[1].Close()
	if w.screen(asksLater, "A calm/k 0 30") != Serve {
		t.Error("a free place is not taken at once")
	}
	w.want("it has the other place", asksLater, Placed, 0)

	// What it was served in an earlier restriction does not spare it the refusal in the next.
	placed[2].SetAccount(w.now, w.busy)
	placed[3].SetAccount(w.now, w.busy)
	asksLater.SetAccount(w.now, w.busy)
	if asksLater.Reject() == "" {
		t.Error("it is not told of the limit of its new account")
	}
}
