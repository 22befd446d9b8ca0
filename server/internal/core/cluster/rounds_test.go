package cluster

import (
	"strings"
	"testing"
	"time"
)

// restless is a node whose state differs in each round of the rules, so that each round sends a heartbeat.
type restless struct{ *node }

func (r restless) Acknowledge(bool) { r.diverged = !r.diverged }

func TestRulesThatNeverRestEndTheProcess(t *testing.T) {
	w := newWorld(2, usual(), t.Fatalf)
	for _, n := range w.nodes {
		n.start(w.cfg.FailureTimeout)
	}
	w.tick(time.Second, true)
	n := w.nodes[1]
	n.m.actions = restless{n}
	n.m.Tick(w.now)
	n.m.Tick(w.now)
	got := strings.Count(w.out.String(), "FAIL: the rules of priority failover were repeated")
	if got != 1 {
		t.Fatalf("the node gave up %d times, want once\n%s", got, w.tail())
	}
}
