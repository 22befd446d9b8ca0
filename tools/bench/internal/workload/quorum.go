package workload

import (
	"fmt"
	"time"

	"github.com/stile-lock/stile/tools/internal/load"
)

// quorum compares three nodes of Stile and of etcd, which both flush every change to a
// majority of their disks, and three nodes in sync mode, which wait for one disk.
func quorum(r *round) {
	compare := func(depth int, aim Aim) {
		at, p := fmt.Sprintf("depth %d: ", depth), r.plan(nonces, 64, depth)
		sync := r.load(at+"sync mode", r.stile(3, "--replication", "sync"), nonces.raw(), p)
		stile := r.load(at+"quorum mode", r.stile(3, "--replication", "quorum"), nonces.raw(), p)
		etcd := r.load(at+"etcd", r.etcd(3), throughEtcd, p)
		r.run()
		r.report(at+"throughput against etcd's Mutex", nonces, stile.rate/etcd.rate, aim)
		r.report(at+"throughput against sync mode", nonces, stile.rate/sync.rate, atLeast(0.6))
	}
	compare(1, atLeast(6))
	compare(16, atLeast(30))
}

// snapshot measures an open loop while three nodes in quorum mode compact their log.
func snapshot(r *round) {
	nodes, p := r.stile(3, "--replication", "quorum"), r.pacedPlan()
	r.load("empty table", nodes, nonces.raw(), p)
	during := r.queue("snapshot", nodes, func(t *trial) error {
		if err := t.fill(plain, r.held, forever); err != nil {
			return err
		}
		if err := t.growLog(); err != nil {
			return err
		}
		return t.loadWhileCompacting(p)
	})
	r.run()
	r.report(fmt.Sprintf("p99 during a snapshot of %d locks, ms", r.held), nonces, during.p99/1e3, atMost(10))
}

// growLog lets locks with long keys expire until the nodes begin another snapshot.
func (t *trial) growLog() error {
	sessions, err := t.open(plain, 1)
	wasCompacting := true // the fill may have begun a snapshot of fewer locks
	for first := 0; err == nil; first += batch {
		status, failed := t.node.Status()
		if failed != nil || status.Cluster.Compacting && !wasCompacting {
			return failed
		}
		wasCompacting = status.Cluster.Compacting
		for i := range batch {
			sessions[0].acquire(fmt.Appendf(nil, "%0250d", first+i), time.Millisecond)
		}
		err = sessions[0].expectGrants(batch)
	}
	return err
}

// loadWhileCompacting repeats a load until the snapshot has ended, and keeps the sample
// with the worst p99.
func (t *trial) loadWhileCompacting(p load.Plan) error {
	for ; ; p.Warmup = 0 {
		if s, err := t.node.Status(); err != nil || !s.Cluster.Compacting {
			return err
		}
		before := t.sample
		if err := t.load(nonces.raw(), p); err != nil {
			return err
		}
		if before.p99 > t.p99 {
			t.sample = before
		}
	}
}
