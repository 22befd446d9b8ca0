package workload

import "fmt"

// quorum compares three nodes of Stile and of etcd. Both sync every change to their disks.
func quorum(r *round) {
	compare := func(depth int, aim Aim) {
		at, p := fmt.Sprintf("depth %d: ", depth), r.plan(nonces, 64, depth)
		stile := r.load(at+"Stile", r.stile(3, "--replication", "quorum"), nonces.raw(), p)
		etcd := r.load(at+"etcd", r.etcd(3), throughEtcd, p)
		r.run()
		r.report(at+"throughput against etcd's Mutex", nonces, stile.rate/etcd.rate, aim)
	}
	compare(1, atLeast(6))
	compare(16, atLeast(30))
}
