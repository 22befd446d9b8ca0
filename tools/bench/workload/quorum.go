package workload

import (
	"fmt"
	"time"

	"github.com/stile-lock/stile/tools/bench/load"
)

// quorum compares three nodes of Stile and of etcd, which both sync every change to their
// disks, and three nodes in sync mode, which don't.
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
	nodes, p := r.stile(3, "--replication", "quorum"), r.plan(nonces, 64, 4)
	p.Rate = r.rate / 5
	r.load("empty table", nodes, nonces.raw(), p)
	during := r.queue("snapshot", nodes, func(t *trial) error {
		if err := t.fill(plain, r.held, forever); err != nil {
			return err
		}
		if err := r.growLog(t); err != nil {
			return err
		}
		return t.loadWhileCompacting(p)
	})
	r.run()
	r.report(fmt.Sprintf("p99 during a snapshot of %d locks, ms", r.held), nonces, during.p99/1e3, atMost(10))
}

// growLog loads the nodes until they begin another snapshot.
func (r *round) growLog(t *trial) error {
	p := r.plan(plain, 8, 512)
	p.Warmup, p.Duration = 0, 200*time.Millisecond
	wasCompacting := true // the fill may have begun a snapshot of fewer locks
	for end := time.Now().Add(time.Duration(r.held) * 100 * time.Microsecond); time.Now().Before(end); {
		s, err := t.node.Status()
		if err != nil || s.Cluster.Compacting && !wasCompacting {
			return err
		}
		wasCompacting = s.Cluster.Compacting
		if _, err := plain.raw()(t).Run(t.ctx, p); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w to fill the log in time", errTooSlow)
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
