//go:build linux

package faults

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// In these faults a node neither works nor fails for good. The healthy nodes must serve all the same.

// stall pauses a node for one time, and lets it run for another.
func (r *run) stall(id int, stalled, running time.Duration) {
	r.pause([]int{id}, func() { time.Sleep(stalled) })
	time.Sleep(running)
}

// shortStalls is an active node under a CPU limit, while the machine of one standby is silent. No stall is long enough
// for a failover.
func (r *run) shortStalls() {
	const stalled = 300 * time.Millisecond
	r.makeActive(preferred) // so that no failback moves the role away from the stalls
	r.pause([]int{r.standby()}, func() {
		time.Sleep(failureTimeout + failureTimeout/2)
		for range outlasting / time.Second {
			r.stall(preferred, stalled, time.Second-stalled)
		}
	})
}

// stallingPreferred costs an outage for each stall that finds the preferred node active.
func (r *run) stallingPreferred() {
	const stalls = 8
	if r.plan.Nodes == 2 {
		// A lone standby that remembers needless takeovers of an earlier round would sit each stall out.
		r.stop(secondNode)
		r.start(secondNode)
	}
	r.makeActive(preferred)
	r.quietly(func() {
		began := time.Now()
		reported := false
		for range stalls {
			r.stall(preferred, 2*failureTimeout, 3*failureTimeout)
			reported = reported || r.isReported(preferred)
		}
		if !reported {
			r.record.Report(judge.NotReported, "", began, "node %d has stalled %d times", preferred, stalls)
		}
	})
}

// lossyStandby loses packets in both directions. TCP sends them again, so the standby hears the active node now and then.
func (r *run) lossyStandby() { r.losePackets("daddr", "saddr") }

// lossyStandbyOneWay loses only the packets to the standby, which then mostly stays connected, and is late.
func (r *run) lossyStandbyOneWay() { r.losePackets("daddr") }

// losePackets drops 40% of the packets between the nodes that have a standby's address in one of the fields.
func (r *run) losePackets(fields ...string) {
	const lasts = 25 * time.Second
	r.makeActive(preferred)
	id := r.standby()
	var rules []string
	for _, field := range fields {
		const rule = "ip saddr %[1]s ip daddr %[1]s ip %[2]s %[3]s numgen random mod 100 < 40 drop"
		rules = append(rules, fmt.Sprintf(rule, nodeNetwork, field, nodeIP(id)))
	}
	r.quietly(func() {
		before := r.Node(id).Count(electedReason)
		began := r.beginSplit()
		ok(r.t, setFirewall(rules...))
		time.Sleep(lasts)
		ok(r.t, setFirewall())
		r.happened(judge.SlowLink, began, id)
		r.awaitOneTable(longestBackoff + patience)
		r.happened(judge.Unreplicated, began, r.ids()...) // each lost link is a new cut

		// Chance decides how often the standby takes over. One takeover may be an accident, and is no problem.
		takeovers := r.Node(id).Count(electedReason) - before
		r.note("  node %d has taken over %d times", id, takeovers)
		if takeovers > 1 && !r.isReported(id) {
			r.record.Report(judge.NotReported, "", began, "node %d has lost packets, and has taken over %d times", id, takeovers)
		}
	})
}

// isReported reports whether some node's problems name a node as one that fails again and again. That a node is
// unreachable at the moment is not enough: such a problem is gone before an operator looks.
func (r *run) isReported(sick int) bool {
	for _, id := range r.ids() {
		name := fmt.Sprintf("node %d ", sick-1) // the nodes count from 0
		if id == sick {
			name = "this node "
		}
		names := func(problem string) bool {
			return strings.Contains(problem, name) && strings.Contains(problem, " times")
		}
		status, err := r.Node(id).Status()
		if err == nil && slices.ContainsFunc(status.Problems, names) {
			return true
		}
	}
	return false
}
