package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// These steps are for the tests that lead a world by hand, because they need a loop, a message out of the blue, or
// one fact among many lines of output.

// running returns a cluster in which node 0 is active, and all others have its table.
func running(t *testing.T, nodes int, opts ...func(*world)) *world {
	w := newWorld(nodes, usual(), t.Fatalf)
	for _, o := range opts {
		o(w)
	}
	for _, n := range w.nodes {
		n.start(w.cfg.FailureTimeout)
	}
	w.pass(2 * time.Second)
	w.out.Reset()
	return w
}

func syncMode(w *world) { w.cfg.Durability = contract.Standbys }

// withLists gives the nodes these lists of peers.
func withLists(lists ...string) func(*world) {
	return func(w *world) {
		for id, list := range lists {
			w.nodes[id].peers = list
		}
	}
}

// pass lets time go by, and all that is sent arrives at once.
func (w *world) pass(d time.Duration) {
	w.rest()
	w.tick(d, true)
}

// split drops all packets between a node and the others.
func (w *world) split(id int, others ...int) {
	for _, other := range others {
		w.cut[[2]int{id, other}] = "silent"
		w.cut[[2]int{other, id}] = "silent"
	}
}

func (w *world) heal(id int, others ...int) {
	for _, other := range others {
		delete(w.cut, [2]int{id, other})
		delete(w.cut, [2]int{other, id})
	}
}

// stall stops the stream and the offers from one node to another, and resume lets them go on.
func (w *world) stall(from, to int)  { w.stalled[[2]int{from, to}] = true }
func (w *world) resume(from, to int) { delete(w.stalled, [2]int{from, to}) }

// times is how often the output has the text.
func (w *world) times(text string) int { return strings.Count(w.out.String(), text) }

// until lets time go by until the output has the text once more, and returns how long that took.
func (w *world) until(text string) time.Duration {
	began, before := w.now, w.times(text)
	for w.rest(); w.times(text) == before; w.tick(w.cfg.Heartbeat/4, true) {
		if w.now-began > 2*time.Minute {
			w.fatalf("%q does not happen:\n%s", text, w.tail())
		}
	}
	return w.now - began
}

// want checks how often the output has the text.
func (w *world) want(times int, text string) {
	if got := w.times(text); got != times {
		w.fatalf("%q happens %d times, want %d:\n%s", text, got, times, w.tail())
	}
}

// powerOff ends the process of a node whose machine doesn't even refuse connections.
func (n *node) powerOff() {
	for id := range n.w.nodes {
		n.w.split(n.id, id)
	}
	n.crash()
}

func (n *node) restart() {
	n.crash()
	n.start(n.w.cfg.FailureTimeout)
}

func (n *node) pause(d time.Duration) { n.asleep = n.w.now + d }

func (n *node) problems() string { return strings.Join(n.m.Status().Problems, "\n") }
