package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// besideUnlisted returns a cluster of the nodes 0 and 1. Node 2 has the given list, and has just met both nodes.
func besideUnlisted(t *testing.T, list string) *world {
	w := running(t, 3, withLists("n0:1,n1:1", "n0:1,n1:1", list), func(w *world) { w.split(2, 0, 1) })
	w.pass(time.Second)
	w.heal(2, 0, 1)
	w.pass(3 * time.Second)
	return w
}

func (n *node) shows(id uint8) bool {
	return slices.ContainsFunc(n.m.Status().Peers, func(p contract.PeerStatus) bool { return p.ID == id })
}

// A standby tells beforehand that it would wait for a silent node with an incompatible list. The advice must help.
func TestSilentNodeWithAWrongListIsAProblem(t *testing.T) {
	for remedy, apply := range map[string]func(w *world){
		"start that node with the right list": func(w *world) {
			clear(w.cut)
			w.nodes[2].peers = "n0:1,n1:1,n2:1"
			w.nodes[2].start(w.cfg.FailureTimeout)
		},
		"restart this node": func(w *world) { w.nodes[1].restart() },
	} {
		w := besideUnlisted(t, "n1:1#1,n0:1#0,n2:1#2")
		standby := w.nodes[1]
		w.nodes[2].powerOff()
		w.pass(5 * time.Second)
		problems := standby.problems()
		if !standby.shows(2) || !strings.Contains(problems, "node 2 (n2:1), which had an incompatible list") || !strings.Contains(problems, remedy) {
			t.Fatalf("the status is %+v", standby.m.Status())
		}
		apply(w)
		w.pass(5 * time.Second)
		if left := standby.m.Status().Problems; len(left) > 0 {
			t.Errorf("%s: the problems %q are left", remedy, left)
		}
		w.nodes[0].crash()
		w.pass(time.Second)
		if standby.mode != contract.Serve {
			t.Errorf("%s: the standby has not taken over: %s", remedy, standby.m.Status().Reason)
		}
	}
}

// An unlisted node that is gone either shows in the status, or has no effect on the history and on a failover.
func TestUnlistedNodeThatIsGone(t *testing.T) {
	const compatible, incompatible = "n0:1,n1:1,n2:1", "n1:1#1,n0:1#0,n2:1#2"
	for _, c := range []struct {
		name, list string
		end        func(*node)
		matters    bool
	}{
		{"silent", compatible, (*node).powerOff, false},
		{"ended", compatible, (*node).crash, false},
		{"silent, with a wrong list", incompatible, (*node).powerOff, true},
		{"ended, with a wrong list", incompatible, (*node).crash, false},
	} {
		w := besideUnlisted(t, c.list)
		active, standby := w.nodes[0], w.nodes[1]
		c.end(w.nodes[2])
		w.pass(5 * time.Second)
		if shown, uncertain := active.shows(2), active.m.MayBeSplit(); shown != c.matters || uncertain != c.matters {
			t.Errorf("%s: the active node shows it: %t, and is uncertain: %t", c.name, shown, uncertain)
		}
		shown := standby.shows(2)
		active.crash()
		w.pass(5 * time.Second)
		if waits := standby.mode != contract.Serve; shown != c.matters || waits != c.matters {
			t.Errorf("%s: the standby shows it: %t, and waits for it: %t", c.name, shown, waits)
		}
	}
}

// An unlisted node that goes silent while it is active may still grant locks.
func TestUnlistedNodeThatWasActive(t *testing.T) {
	for name, c := range map[string]struct {
		end     func(*node)
		matters bool
	}{"silent": {(*node).powerOff, true}, "ended": {(*node).crash, false}} {
		w := running(t, 2, withLists("n0:1,n1:1", "n1:1#1"))
		w.nodes[1].handOff(w.nodes[0])
		w.until("0 PROMOTE")
		c.end(w.nodes[0])
		w.until("1 PROMOTE")
		w.pass(time.Second)
		active := w.nodes[1]
		if shown, uncertain := active.shows(0), active.m.MayBeSplit(); shown != c.matters || uncertain != c.matters {
			t.Errorf("%s: the active node shows it: %t, and is uncertain: %t", name, shown, uncertain)
		}
	}
}

// Node 2 has replaced node 0, which still runs with its old list. Neither lists the other.
var replaced = withLists("n0:1#0,n1:1#1", "n1:1#1,n2:1#2", "n1:1#1,n2:1#2")

func TestHigherIDIsElectedIfNeitherListsTheOther(t *testing.T) {
	w := running(t, 3, replaced)
	w.nodes[1].crash()
	w.pass(w.cfg.Heartbeat)
	w.want(1, "2 PROMOTE")
	w.pass(3 * time.Second)
	w.want(0, "0 PROMOTE")
}

func TestHigherIDStaysActiveIfNeitherListsTheOther(t *testing.T) {
	w := running(t, 3, replaced)
	w.split(0, 2)
	w.nodes[1].crash()
	w.pass(3 * time.Second)
	w.want(2, "PROMOTE")
	w.heal(0, 2)
	w.pass(2 * time.Second)
	w.want(1, "0 DEMOTE")
	w.want(0, "2 DEMOTE")
}
