package transport

import (
	"strings"
	"testing"
	"time"
)

// linkedPair returns two nodes of which the first has dialed the second, and rechecks without much of a pause.
func linkedPair(t *testing.T) (a, b *node) {
	t.Helper()
	a, b = pair(t, func(c *Config) { c.Settings = func() string { return "some,values" } })
	a.recheckAfter, a.recheckAgain = time.Millisecond, time.Millisecond
	a.Dial(2)
	if e := next(t, a.outs, OutUp); e.Settings != "some,values" {
		t.Errorf("the peer's settings are %q", e.Settings)
	}
	next(t, b.ins, InUp)
	return a, b
}

func TestRecheckGoesOnUntilThePeerHasTheSecret(t *testing.T) {
	t.Parallel()
	a, b := linkedPair(t)
	rotated := [][]byte{[]byte("rotated")}
	a.cfg.Secret.Replace(rotated)
	a.Recheck()
	e := next(t, a.ins, Rechecked)
	if e.Err == nil || !strings.Contains(e.Err.Error(), "another cluster secret") {
		t.Fatalf("a peer with the old secret: %v", e.Err)
	}

	b.cfg.Secret.Replace(rotated)
	for e.Err != nil {
		e = next(t, a.ins, Rechecked)
	}
	if e.Settings != "some,values" {
		t.Errorf("the peer's settings are %q", e.Settings)
	}
	time.Sleep(short)
	nothing(t, a.ins)

	// No recheck has touched the open connection.
	a.Send(2, []byte("still open"))
	next(t, b.ins, Message)
	nothing(t, a.outs)
}

// Each handshake lets an eavesdropper test guesses of the secret, so there is none without a reason.
func TestNoRecheckWithoutAChange(t *testing.T) {
	t.Parallel()
	a, _ := linkedPair(t)
	time.Sleep(short)
	nothing(t, a.ins)
}

func TestRecheckEndsWithItsConnection(t *testing.T) {
	t.Parallel()
	a, _ := linkedPair(t)
	a.cfg.Secret.Replace(nil)
	a.Recheck()
	next(t, a.ins, Rechecked)
	a.CutOut(2)
	next(t, a.outs, OutLost)
	before := len(a.ins)
	time.Sleep(short)
	if after := len(a.ins); after != before {
		t.Errorf("%d rechecks after the end of the connection", after-before)
	}
}
