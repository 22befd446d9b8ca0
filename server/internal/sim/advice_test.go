package sim

import (
	"strings"
	"testing"
	"time"
)

// watchAdvice runs the monitor's check of advice in a scripted world, which has no monitor.
func (w *world) watchAdvice() {
	w.checkAdvice()
	w.after(monitorEvery, w.watchAdvice)
}

// untilComplete checks the advice after each event, because a list of members may be outdated for only a moment.
func (w *world) untilComplete(nodes ...*node) {
	w.t.Helper()
	for _, n := range nodes {
		w.until("the node is ready", func() bool {
			w.checkAdvice()
			return n.status().Complete
		})
	}
}

// At first only the founder has a list of members.
func TestAdviceAtFirstStart(t *testing.T) {
	w := newWorld(t, 1, 3, majority)
	w.startAll()
	w.untilComplete(w.nodes...)
}

// The new node has no list of members until it has copied the log.
func TestAdviceOfReplacedNode(t *testing.T) {
	w := startCluster(t, 1, 3, majority)
	w.try("held")
	n := w.nodes[2]
	n.kill()
	n.loseDisk()
	n.start()
	w.untilComplete(n)
}

// The new nodes read the lists of members from before they were added.
func TestAdviceInGrowingCluster(t *testing.T) {
	c := startChange(t, 5, 0, 1, 2)
	for _, id := range []int{3, 4, 2, 1, 0} {
		n := c.nodes[id]
		if n.proc != nil {
			c.stop(id)
		}
		n.peers = listOf(0, 1, 2, 3, 4)
		n.start()
		c.untilComplete(n)
	}
	c.watchAdvice()
	c.wantMembers(0, 1, 2, 3, 4)
}

// A standby that was down while a member was replaced knows only the old identity of that member.
func TestAdviceOfStaleStandby(t *testing.T) {
	w := startCluster(t, 1, 5, majority)
	stale, replaced := w.nodes[3], w.nodes[4]
	stale.kill()
	replaced.kill()
	replaced.loseDisk()
	replaced.start()
	w.untilComplete(replaced)
	stale.start()
	w.untilComplete(stale)
}

// An active node with a long failure timeout is cut off, and still serves when its successor has replaced a member.
func TestAdviceOfDeposedNode(t *testing.T) {
	w := newWorld(t, 1, 5, majority)
	deposed, replaced := w.nodes[0], w.nodes[4]
	deposed.failureTimeout *= 10
	w.startAll()
	w.calm()
	replaced.kill()
	replaced.loseDisk()
	for _, n := range w.nodes[1:] {
		w.split(deposed.id, n.id)
	}
	replaced.start()
	w.untilComplete(replaced)
	w.heal(deposed.id, replaced.id)
	w.until("the deposed node hears the new member", func() bool {
		w.checkAdvice()
		return deposed.status().Peers[3].Problem != ""
	})
	if !deposed.proc.active() {
		t.Error("the node has stepped down too early for this test")
	}
}

// The active node can't judge a log with a later term, so the node with that log gives the advice.
func TestAdviceAboutLogWithLaterTerm(t *testing.T) {
	c := startChange(t, 4, 0, 1, 2, 3)
	for range 3 {
		c.faultAllDown()
		c.recover()
	}
	n := c.nodes[3]
	n.kill()
	for _, founder := range c.nodes[:3] {
		founder.peers = listOf(0, 1, 2)
	}
	c.foundAgain()
	n.start()
	c.run(10 * time.Second)
	if problem := c.serving().status().Peers[2].Problem; !strings.Contains(problem, "see its problems") {
		t.Errorf("the active node says of it: %q", problem)
	}
	if problems := n.status().Problems; !strings.Contains(strings.Join(problems, "\n"), "--discard-log") {
		t.Errorf("its problems are %q", problems)
	}
}
