package quorum

import (
	"strings"
	"testing"
	"time"
)

var largeKey = strings.Repeat("k", 2*largeFrame)

func (w *world) status(id int) string {
	return strings.Join(w.nodes[id].p.member.Status().Problems, "\n")
}

// The large packets of the active node are lost, so it can't commit. The other two are a healthy majority.
func TestLeaderWithoutDataResigns(t *testing.T) {
	w := startCluster(1, 3)
	w.noData[0] = 0b110
	for round, aside := range []Time{minAside, 2 * minAside, 4 * minAside} {
		began := w.now
		if w.try(largeKey+string(rune('a'+round))) == 0 || w.now-began > 4*timeout || w.active().id == 0 {
			t.Fatalf("round %d: node %d is active after %v", round, w.active().id, w.now-began)
		}
		if !strings.Contains(w.status(0), "check the MTU") {
			t.Errorf("round %d: the problems of node 0 are %q", round, w.status(0))
		}
		if w.run(aside - timeout); w.active().id == 0 {
			t.Fatalf("round %d: node 0 is active again within %v", round, aside)
		}
		w.until("node 0 is active again", func() bool { return w.calm() && w.active().id == 0 })
	}
	w.healData()
	if w.run(2 * time.Minute); w.status(0) != "" {
		t.Errorf("the problem stays: %q", w.status(0))
	}
}

// One standby gets no changes. Both ends say so, and the active node serves on.
func TestStandbyWithoutData(t *testing.T) {
	w := startCluster(1, 3)
	w.noData[0] = 0b100
	w.try(largeKey)
	w.run(5 * timeout)
	leader, standby := w.nodes[0].p.member.Status(), w.nodes[2].p.member.Status()
	if leader.Role != "active" || leader.Peers[0].NoData || !leader.Peers[1].NoData || len(leader.InSync) != 1 || !standby.NoData || w.nodes[1].p.member.Status().NoData {
		t.Errorf("node 0 says %+v\nnode 2 says %+v", leader, standby)
	}
	w.healData()
	w.settle()
	if w.run(timeout); w.nodes[0].p.member.Status().Peers[1].NoData || w.nodes[2].p.member.Status().NoData {
		t.Error("the problem stays")
	}
}

// Slow disks are no reason to resign: every node would be as slow.
func TestSlowDisksKeepTheirLeader(t *testing.T) {
	w := startCluster(1, 3)
	w.slowDisk = 2 * time.Second
	for _, key := range []string{"a", "b", "c"} {
		w.try(key)
	}
	if s := w.nodes[0].p.member.Status(); s.StepDowns > 0 || len(s.Problems) > 0 {
		t.Errorf("%+v", s)
	}
}

// The first node reaches only the active one of five. It could not be elected, so it is not offered the role.
func TestNoFailbackWithoutMajority(t *testing.T) {
	w := startCluster(1, 5)
	for id := 2; id < 5; id++ {
		w.blocked[0][id], w.blocked[id][0] = true, true
	}
	w.run(4 * time.Second)
	clear(w.counts)
	w.run(15 * time.Second)
	if n := w.counts["this node is active"]; n > 0 || w.counts["handoff aborted"] > 0 || w.active().id != 1 {
		t.Errorf("%d promotions, %d aborted handoffs", n, w.counts["handoff aborted"])
	}
}

// One machine is gone without a word, and another node restarts with a long startup timeout.
func TestMajorityDoesNotWaitForTheStartupTimeout(t *testing.T) {
	w := startCluster(1, 3)
	w.startupTimeout = 30 * time.Second
	for id := range w.nodes {
		w.blocked[0][id], w.blocked[id][0] = true, true
	}
	w.nodes[0].p.kill(false)
	w.nodes[2].p.kill(false)
	w.nodes[2].start()
	if w.run(3 * timeout); w.active() == nil {
		t.Error("no node is active")
	}
}

// A lease of a day ends on time after a restart at any moment of it.
func TestRestartAddsUnderASecond(t *testing.T) {
	for seed := range uint64(5) {
		w := startCluster(seed, 1)
		w.try("other") // keeps the clock running
		w.active().member.table.base += 20 * time.Hour
		w.try("key")
		end := w.now + time.Minute
		grant := w.active().member.table.at
		w.run(w.between(10*time.Second, 11*time.Second))
		w.nodes[0].p.kill(false)
		w.nodes[0].start()
		m := w.nodes[0].p.member
		if entries, _ := m.storage.Entries(grant-1, grant, 1); m.ageOf(entries[0]) < 20*time.Hour+9*time.Second {
			t.Errorf("seed %d: an entry of 20 h and 10 s counts as %v old", seed, m.ageOf(entries[0]))
		}
		if w.run(end - w.now - beat/2); w.try("key") != 0 {
			t.Errorf("seed %d: the lease ends early", seed)
		}
		if w.run(end + time.Second - w.now); w.try("key") == 0 {
			t.Errorf("seed %d: the lease ends more than a second late", seed)
		}
	}
}
