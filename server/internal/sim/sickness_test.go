package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// unserved lets time pass, and returns for how much of it the first node that is awake and active did not serve.
func (w *world) unserved(d Time) (total Time) {
	for end := w.now + d; w.now < end; w.run(moment) {
		i := slices.IndexFunc(w.alive(), func(n *node) bool { return n.proc.active() && !n.proc.paused })
		if i < 0 || w.alive()[i].status().Mode != "serve" {
			total += moment
		}
	}
	return total
}

func (w *world) allProblems() string {
	var all []string
	for _, n := range w.alive() {
		all = append(all, n.status().Problems...)
	}
	return strings.Join(all, "\n")
}

// A silent standby costs an active node with short stalls one failure timeout, and not one for each stall.
func TestShortStallsBesideASilentStandby(t *testing.T) {
	w := startCluster(t, 1, 3)
	w.nodes[2].proc.pause(time.Minute)
	w.run(2 * failureTimeout)
	w.quiet = false
	w.stallRepeatedly(w.nodes[0], 300*time.Millisecond, time.Second, w.now+10*time.Second)
	if got := w.unserved(10 * time.Second); got > 3500*time.Millisecond {
		t.Errorf("10 stalls of 0.3 s have cost %v", got)
	}
}

// In every mode, a first node that stalls for 2 s in every 5 s soon stays a standby, and is reported. When it has
// recovered, it gets the role back, and the problem ends.
func TestFirstNodeKeepsStalling(t *testing.T) {
	modes := map[string]func(*plan){"async": func(*plan) {}, "sync": inSync, "quorum": majority}
	for name, mode := range modes {
		for _, size := range []int{2, 3, 5} {
			if name == "quorum" && size == 2 {
				continue
			}
			t.Run(fmt.Sprintf("%s, %d nodes", name, size), func(t *testing.T) {
				w := startCluster(t, 1, size, mode, func(p *plan) { p.failback = time.Second })
				w.run(5 * time.Second)
				outages := 0
				for range 30 {
					if w.nodes[0].proc.active() {
						outages++
					}
					w.nodes[0].proc.pause(2 * time.Second)
					w.run(5 * time.Second)
				}
				if outages > 3 || !strings.Contains(w.allProblems(), "node 0 has lost the active role 2 times") {
					t.Errorf("30 stalls have cost %d outages, and the problems are %q", outages, w.allProblems())
				}
				w.run(5 * time.Second)
				w.roles(0)
				if w.allProblems() != "" {
					t.Errorf("the problem stays: %s", w.allProblems())
				}
			})
		}
	}
}

// So does a first node whose network keeps failing, if two other nodes can agree on that.
func TestFirstNodeKeepsLosingItsLinks(t *testing.T) {
	for name, mode := range map[string]func(*plan){"sync": inSync, "quorum": majority} {
		w := startCluster(t, 1, 3, mode, func(p *plan) { p.failback = time.Second })
		w.run(5 * time.Second)
		outages := 0
		for range 20 {
			if w.nodes[0].proc.active() {
				outages++
			}
			w.split(0, 1)
			w.split(0, 2)
			w.run(2 * time.Second)
			w.healAll()
			w.run(3 * time.Second)
		}
		problems := w.allProblems()
		if outages > 3 || !strings.Contains(problems, "node 0 has lost the active role") || strings.Contains(problems, "\n") {
			t.Errorf("%s: 20 cuts have cost %d outages, and the problems are %q", name, outages, problems)
		}
	}
}

// A standby that loses packets takes over a few times at most, and on average stops the healthy node for less than a tenth of
// the time. Chance decides how many merges fail, and about one run in a thousand is stopped for a fifth of its time. So one of
// the ten runs may be that unlucky.
func TestStandbyLosesPackets(t *testing.T) {
	const lasts = 100 * time.Second
	reported, unlucky, total := 0, 0, Time(0)
	for seed := range uint64(10) {
		w := startCluster(t, seed, 2+int(seed%2))
		for i := range 100 {
			w.nodes[0].hold(fmt.Sprintf("%0250d", i))
		}
		w.run(heartbeat)
		w.quiet = false
		w.noFaultsUntil = forever
		w.losePackets(w.nodes[1], 0.4, lasts)
		stopped, problems := Time(0), ""
		for range lasts / time.Second {
			stopped += w.unserved(time.Second)
			problems += w.allProblems()
		}
		if strings.Contains(problems, "lost packets") {
			reported++
		}
		if stopped > lasts/5 {
			unlucky++
		}
		total += stopped
		takeovers := w.nodes[1].status().Promotions
		t.Logf("seed %d: %d takeovers, %v stopped", seed, takeovers, stopped)
		if takeovers > mostOutages {
			t.Errorf("seed %d: the standby has taken over %d times", seed, takeovers)
		}
		w.run(time.Minute + settleSoon)
		w.roles(0)
		if held := strings.Count(w.nodes[0].table(), "\n"); held != 100 || w.allProblems() != "" {
			t.Errorf("seed %d: in the end %d keys are held, and the problems are %q", seed, held, w.allProblems())
		}
	}
	if unlucky > 1 {
		t.Errorf("the active node stood still for more than a fifth of the time in %d of 10 runs", unlucky)
	}
	if reported < 10 || total/10 > lasts/10 {
		t.Errorf("the problem was reported in %d of 10 runs, and the active node stood still for %v on average", reported, total/10)
	}
}

// A standby whose link fails again and again soon stops taking over, and is reported. A crash is still noticed at once.
func TestNeedlessTakeovers(t *testing.T) {
	w := startCluster(t, 1, 2)
	standby := w.nodes[1]
	for range 30 {
		w.split(0, 1)
		w.run(3 * time.Second)
		w.heal(0, 1)
		w.run(2 * time.Second)
	}
	takeovers := standby.status().Promotions
	if takeovers != 3 || !strings.Contains(w.allProblems(), "has become active 3 times") {
		t.Errorf("30 cuts have caused %d takeovers, and the problems are %q", takeovers, w.allProblems())
	}
	w.nodes[0].kill()
	w.run(heartbeat)
	w.roles(1)
}

// A standby that keeps stalling soon delays no answer, as long as another standby is in sync.
func TestStandbyInSyncKeepsStalling(t *testing.T) {
	w := startCluster(t, 1, 3, inSync)
	delays := 0
	for range 30 {
		w.nodes[1].proc.pause(2 * time.Second)
		if !w.grantsAt(0) {
			delays++
		}
		w.run(5 * time.Second)
	}
	if delays != 1 {
		t.Errorf("30 stalls have delayed answers %d times", delays)
	}
	w.nodes[2].kill()
	w.run(heartbeat)
	if got := w.nodes[0].status().InSync; !slices.Equal(got, []int{1}) {
		t.Errorf("the nodes %v are in sync, and node 1 is the last standby", got)
	}
}

// The heartbeats of a standby return after a gap. It may still take over, because no echo has reached it meanwhile.
func TestUncertainAfterAGapInTheHeartbeats(t *testing.T) {
	w := startCluster(t, 1, 2)
	active := w.nodes[0]
	w.cut(1, 0, 550*time.Millisecond)
	w.run(540 * time.Millisecond)
	w.until("the heartbeats return", func() bool { return *active.status().Peers[0].SilentSeconds < 0.5 })
	if !active.proc.priority.MayBeSplit() {
		t.Error("the first heartbeat after the gap makes the node certain")
	}
	w.run(5 * failureTimeout)
	if active.proc.priority.MayBeSplit() {
		t.Error("the node stays uncertain")
	}
}
