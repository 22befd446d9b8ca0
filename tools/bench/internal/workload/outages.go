package workload

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/tools/internal/outage"
)

var failures = []struct {
	name string
	outage.Failure
}{
	{"stopped (SIGTERM)", outage.Stop},
	{"cut off by a network partition", outage.Partition},
	{"paused (SIGSTOP)", outage.Pause},
}

// outages has the failures other than a crash, which the workload failover measures.
func outages(r *round) {
	for _, f := range failures {
		for _, mode := range []string{"sync", "quorum"} {
			nodes := r.stile(3, "--replication", mode)
			nodes.relays = f.Relays
			// The pause is random, so that it has nothing to do with the heartbeats.
			pause := r.Warmup + rand.N(r.Warmup)
			gap := r.queue(f.name+", "+mode, nodes, func(t *trial) (err error) {
				t.each, err = t.longestGap(f.Failure, pause)
				return err
			})
			r.run()
			r.cell("the active node is "+f.name+", ms", mode+" mode", gap.each)
		}
	}
}

// longestGap returns the milliseconds for which a Go client gets no lock.
func (t *trial) longestGap(f outage.Failure, pause time.Duration) (float64, error) {
	caller, err := outage.StartCaller(t.cluster, time.Millisecond)
	if err != nil {
		return math.NaN(), err
	}
	defer caller.Abort()
	err = outage.AwaitGrants(t.ctx, time.Minute, caller)
	if err != nil {
		return math.NaN(), err
	}
	time.Sleep(pause)
	failed := time.Now()
	err = f.Cause(t.cluster)
	if err != nil {
		return math.NaN(), err
	}
	_, err = rig.Until(time.Minute, "another node serves", func() (bool, error) {
		return serves(t.cluster.Node(2)) || serves(t.cluster.Node(3)), t.ctx.Err()
	})
	if err == nil {
		err = outage.AwaitGrants(t.ctx, time.Minute, caller)
	}
	return milliseconds(rig.Gap(caller.Grants(), failed, time.Now())), err
}

func serves(n *rig.Node) bool {
	status, err := n.Status()
	return err == nil && status.Serves()
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }
