package workload

import (
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/tools/internal/load"
)

// The parts of the page that fill three nodes in quorum mode.

// largePatience limits each wait for a node with a large table.
const largePatience = 5 * time.Minute

// queueWithLogs is queue with the nodes' logs in its error. A client that loses its connection can't
// tell whether the node has ended, or has lost an election.
func (r *round) queueWithLogs(name string, s server, measure func(*trial) error) {
	r.queue(name, s, func(t *trial) error {
		err := measure(t)
		if err != nil {
			return fmt.Errorf("%w\n%s", err, t.cluster.Logs())
		}
		return nil
	})
}

func millionInQuorum(r *round) {
	column := locksColumn(r.held)
	further := 4 * r.held
	after := " after " + rounded(float64(further)) + " further pairs"
	r.queueWithLogs(column, r.stile(3, "--replication", "quorum"), func(t *trial) error {
		err := t.fill(nonces, r.held, forever)
		if err != nil {
			return err
		}
		perKey := func(n *rig.Node) float64 { return resident(n.Pid()) / float64(r.held) }
		r.cell("bytes of memory per lock on the active node", column, perKey(t.node))
		err = t.runPairs(further, r.plan(nonces, 16, 256))
		if err != nil {
			return err
		}
		r.cell("bytes of memory per lock on the active node"+after, column, perKey(t.node))
		r.cell("bytes of memory per lock on a standby"+after, column, t.mostOfStandbys(perKey))
		r.cell("disk usage of the active node"+after+", MiB", column, bytesOnDisk(t.node)/mebibyte)

		err = t.growLog()
		if err != nil {
			return err
		}
		paced := r.pacedPlan()
		err = t.loadWhileCompacting(paced)
		r.cell("p99 latency at "+rounded(paced.Rate)+" pairs/s during a snapshot, ms", column, t.p99/1e3)
		return err
	})
	r.run()
}

// runPairs repeats a load until it has run so many pairs.
func (t *trial) runPairs(pairs int, p load.Plan) error {
	for pairs > 0 {
		result, err := nonces.raw()(t).Run(t.ctx, p)
		if err != nil {
			return err
		}
		pairs -= int(result.AllPairs)
	}
	return nil
}

func tenMillionInQuorum(r *round) {
	locks := 10 * r.held
	column := locksColumn(locks)
	nodes := r.holding(locks, 3, "--replication", "quorum")
	r.queueWithLogs(column, nodes, func(t *trial) error {
		began := time.Now()
		err := t.fill(nonces, locks, forever)
		if err != nil {
			return err
		}
		r.cell("time to acquire all locks over one connection, s", column, time.Since(began).Seconds())
		for _, n := range t.cluster.Nodes() {
			_, err = t.awaitReady(n, locks)
			if err != nil {
				return err
			}
		}
		now := func(n *rig.Node) float64 { return resident(n.Pid()) / mebibyte }
		peak := func(n *rig.Node) float64 { return peakResident(n.Pid()) / mebibyte }
		disk := func(n *rig.Node) float64 { return bytesOnDisk(n) / mebibyte }
		r.cell("memory of the active node, MiB", column, now(t.node))
		r.cell("memory of a standby, MiB", column, t.mostOfStandbys(now))
		r.cell("peak memory of any node while acquiring the locks, MiB", column, max(peak(t.node), t.mostOfStandbys(peak)))
		r.cell("disk usage of a node, MiB", column, max(disk(t.node), t.mostOfStandbys(disk)))

		standby := t.cluster.Node(3)
		standby.Kill()
		err = standby.Launch()
		if err != nil {
			return err
		}
		took, err := t.awaitReady(standby, locks)
		if err != nil {
			return err
		}
		r.cell("time until a restarted standby is ready and has all locks, s", column, took.Seconds())
		r.cell("peak memory of the restarted standby, MiB", column, peak(standby))

		took, err = t.outage(nodes, "stile", r.Duration)
		if err != nil {
			return err
		}
		r.cell("time from `kill -9` of the active node to a client's next lock, ms", column, milliseconds(took))
		successor, err := nodes.activeNode(t.ctx, t.cluster)
		if err != nil {
			return err
		}
		_, err = t.awaitReady(successor, locks)
		return err
	})
	r.run()
}

// awaitReady waits until a node is ready, and has at least so many locks.
func (t *trial) awaitReady(n *rig.Node, locks int) (time.Duration, error) {
	return rig.Until(largePatience, fmt.Sprintf("node %d is ready with %d locks", n.ID, locks), func() (bool, error) {
		if !n.Running() {
			return false, fmt.Errorf("node %d has ended:\n%s", n.ID, n.Tail(10))
		}
		status, err := n.Status()
		return err == nil && status.Ready && status.Held >= locks, t.ctx.Err()
	})
}

func (t *trial) mostOfStandbys(figure func(*rig.Node) float64) float64 {
	return max(figure(t.cluster.Node(2)), figure(t.cluster.Node(3)))
}

// bytesOnDisk returns the size of the files in a node's state directory, or NaN.
func bytesOnDisk(n *rig.Node) (size float64) {
	err := filepath.WalkDir(n.StateDir(), func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err == nil { // the node may just have removed the file
			size += float64(info.Size())
		}
		return nil
	})
	if err != nil {
		return math.NaN()
	}
	return size
}
