package cluster

import (
	"testing"
	"time"
)

// A standby is cut off when it has had no link to the active node for two failure timeouts, although another node has one.
func TestCutOff(t *testing.T) {
	w := running(t, 3)
	standby := w.nodes[2]
	for _, step := range []struct {
		what  string
		do    func()
		after time.Duration
		want  bool
	}{
		{"all is well", func() {}, 3 * time.Second, false},
		{"the link has just failed", func() { w.split(2, 0) }, 1500 * time.Millisecond, false},
		{"it stays down", func() {}, time.Second, true},
		{"it is back", func() { w.heal(2, 0) }, 2 * time.Second, false},
		{"the node has taken over", func() { w.split(2, 0, 1) }, 5 * time.Second, false},
	} {
		step.do()
		w.pass(step.after)
		if got := standby.m.CutOff(); got != step.want {
			t.Errorf("%s: the node is cut off: %t", step.what, got)
		}
	}
}

// The table of an active node is the one that counts.
func TestActiveNodeIsComplete(t *testing.T) {
	w := running(t, 2)
	if s := w.nodes[0].m.Status(); !s.Complete {
		t.Errorf("the status is %+v", s)
	}
}
