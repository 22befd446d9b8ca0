package workload

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// failures happen to node 1, the active node.
var failures = []struct {
	name        string
	needsRelays bool
	cause       func(*rig.Cluster) error
}{
	{"stopped (SIGTERM)", false, stopFirstNode},
	{"cut off by a network partition", true, cutOffFirstNode},
	{"paused (SIGSTOP)", false, pauseFirstNode},
}

func stopFirstNode(c *rig.Cluster) error {
	status, err := c.Node(1).Stop(rig.Patience)
	if err == nil && status != 0 {
		return fmt.Errorf("the node ended with status %d", status)
	}
	return err
}

// cutOffFirstNode silently drops all traffic to and from the node.
func cutOffFirstNode(c *rig.Cluster) error {
	c.Net.Partition([]int{1}, []int{rig.Clients, 2, 3})
	return nil
}

// pauseFirstNode leaves the node's kernel running, which still accepts connections and requests.
func pauseFirstNode(c *rig.Cluster) error {
	c.Node(1).Pause()
	return nil
}

// outages has the failures other than a crash, which the workload failover measures.
func outages(r *round) {
	for _, f := range failures {
		for _, mode := range []string{"sync", "quorum"} {
			nodes := r.stile(3, "--replication", mode)
			nodes.relays = f.needsRelays
			// The pause is random, so that it has nothing to do with the heartbeats.
			pause := r.Warmup + rand.N(r.Warmup)
			gap := r.queue(f.name+", "+mode, nodes, func(t *trial) (err error) {
				t.each, err = t.longestGap(f.cause, pause)
				return err
			})
			r.run()
			r.cell("the active node is "+f.name+", ms", mode+" mode", gap.each)
		}
	}
}

// longestGap returns the milliseconds for which a Go client gets no lock.
func (t *trial) longestGap(cause func(*rig.Cluster) error, pause time.Duration) (float64, error) {
	// Each acquire takes a new key, so that it waits only for the service. Hold is the precision of the figure.
	caller := &rig.Load{Addrs: t.cluster.Addrs(), Workers: 1, Keys: 1 << 30, Prefix: "client/", Hold: time.Millisecond, Lease: time.Second}
	err := caller.Start()
	if err != nil {
		return math.NaN(), err
	}
	defer caller.Abort()
	err = t.awaitNewGrant(caller)
	if err != nil {
		return math.NaN(), err
	}
	time.Sleep(pause)
	failed := time.Now()
	err = cause(t.cluster)
	if err != nil {
		return math.NaN(), err
	}
	_, err = rig.Until(time.Minute, "another node serves", func() (bool, error) {
		return serves(t.cluster.Node(2)) || serves(t.cluster.Node(3)), t.ctx.Err()
	})
	if err == nil {
		err = t.awaitNewGrant(caller)
	}
	return milliseconds(rig.Gap(rig.Grants(caller.Ops()), failed, time.Now())), err
}

// awaitNewGrant waits until the caller has a grant for which it asked after this call began.
func (t *trial) awaitNewGrant(caller *rig.Load) error {
	began := time.Now()
	_, err := rig.Until(time.Minute, "clients are granted locks", func() (bool, error) {
		grants := rig.Grants(caller.Ops())
		return len(grants) > 0 && grants[len(grants)-1].Sent.After(began), t.ctx.Err()
	})
	return err
}

func serves(n *rig.Node) bool {
	status, err := n.Status()
	return err == nil && status.Serves()
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }
