// Package outage makes the active node of three fail, and measures for how long a Go client gets no lock.
// stile-failover and the benchmark of docs/performance.md both use it, so that their figures mean the same.
package outage

import (
	"context"
	"fmt"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// Failure is something that happens to node 1, the active node.
type Failure struct {
	// Relays says that the cluster must have been started with relays.
	Relays bool
	Cause  func(*rig.Cluster) error
	// Mend brings the node back.
	Mend func(*rig.Cluster) error
}

var (
	// Kill is kill -9.
	Kill = Failure{
		Cause: func(c *rig.Cluster) error { c.Node(1).Kill(); return nil },
		Mend:  restart,
	}
	// Stop is SIGTERM.
	Stop = Failure{Cause: stop, Mend: restart}
	// Pause is SIGSTOP. The node's kernel still accepts connections and requests.
	Pause = Failure{
		Cause: func(c *rig.Cluster) error { c.Node(1).Pause(); return nil },
		Mend:  func(c *rig.Cluster) error { c.Node(1).Resume(); return nil },
	}
	// Partition silently drops all traffic to and from the node.
	Partition = Failure{
		Relays: true,
		Cause:  func(c *rig.Cluster) error { c.Net.Partition([]int{1}, []int{rig.Clients, 2, 3}); return nil },
		Mend:   func(c *rig.Cluster) error { c.Net.Heal(); return nil },
	}
)

func restart(c *rig.Cluster) error { return c.Node(1).Start() }

func stop(c *rig.Cluster) error {
	status, err := c.Node(1).Stop(rig.Patience)
	if err == nil && status != 0 {
		return fmt.Errorf("the node ended with status %d", status)
	}
	return err
}

// Caller is a Go client that gives up no call. Each acquire takes a new key, so that it waits only for the service.
type Caller struct{ *rig.Load }

// StartCaller starts a caller that pauses for the interval between two acquires. The interval is the precision of its figures.
func StartCaller(c *rig.Cluster, interval time.Duration, options ...client.Option) (Caller, error) {
	load := &rig.Load{
		Addrs: c.Addrs(), Workers: 1, Keys: 1 << 30, Prefix: "client/", Hold: interval, Lease: time.Second, Options: options,
	}
	return Caller{load}, load.Start()
}

// Grants returns the caller's grants so far.
func (c Caller) Grants() []rig.Grant { return rig.Grants(c.Ops()) }

// An Observer asks for locks all the time. It is a [Caller] or a [rig.Prober].
type Observer interface{ Grants() []rig.Grant }

// AwaitGrants waits until each observer has a grant for which it asked after this call began.
func AwaitGrants(ctx context.Context, limit time.Duration, observers ...Observer) error {
	began := time.Now()
	_, err := rig.Until(limit, "clients are granted locks", func() (bool, error) {
		for _, o := range observers {
			grants := o.Grants()
			if len(grants) == 0 || !grants[len(grants)-1].Sent.After(began) {
				return false, ctx.Err()
			}
		}
		return true, ctx.Err()
	})
	return err
}
