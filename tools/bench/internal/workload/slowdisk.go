package workload

import (
	"errors"
	"os"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/tools/bench/internal/slowdisk"
)

const (
	baselineRate    = "the baseline, pairs/s"
	againstBaseline = "quorum mode, as a multiple of the baseline"
)

var (
	slowQuorum   = side{name: stileQuorum, library: "stile", servers: "quorum on slow disks"}
	slowBaseline = side{name: "baseline", library: "stile", servers: "baseline on slow disks"}
	slowEtcd     = side{name: "etcd", library: "etcd", servers: "etcd on slow disks"}
)

// onSlowDisk gives each of three nodes a disk of its own, and loads them with the Go clients.
func onSlowDisk(r *round) {
	if os.Geteuid() != 0 {
		r.table.addMissing(r.workload + ": only root can mount the disk")
		return
	}
	sides := []side{slowQuorum, slowQuorum.fast(), slowEtcd}
	if r.Baseline != "" {
		sides = append(sides, slowBaseline)
	}
	for _, in := range []situation{{name: "one caller", callers: 1}, {name: "64 callers", callers: 64}} {
		rates := map[side]float64{}
		for _, s := range sides {
			r.step(in.name+", "+s.name, func() error {
				result, err := r.turn(goQuorum, in, s)
				rates[s] = result.rate
				return err
			})
		}
		r.run()
		r.cell("quorum mode, pairs/s", in.name, rates[slowQuorum])
		r.cell("quorum mode with fast release, pairs/s", in.name, rates[slowQuorum.fast()])
		r.cell("etcd, pairs/s", in.name, rates[slowEtcd])
		r.cell("throughput of quorum mode relative to etcd", in.name, rates[slowQuorum]/rates[slowEtcd])
		if r.Baseline != "" {
			r.cell(baselineRate, in.name, rates[slowBaseline])
			r.cell(againstBaseline, in.name, rates[slowQuorum]/rates[slowBaseline])
		}
	}
}

// onSlowDisks returns the same servers with another program, and with a slow disk for each node.
func (s server) onSlowDisks(program string) server {
	s.program = program
	s.slowDisks = true
	return s
}

// mountSlowDisks makes each node's state directory a disk. The caller must unmount also after an error.
func mountSlowDisks(c *rig.Cluster) (unmountAll func() error, err error) {
	var mounted []func() error
	unmountAll = func() (err error) {
		for _, unmount := range mounted {
			err = errors.Join(err, unmount())
		}
		return err
	}
	for _, n := range c.Nodes() {
		unmount, err := slowdisk.Mount(n.StateDir())
		if err != nil {
			return unmountAll, err
		}
		mounted = append(mounted, unmount)
	}
	return unmountAll, nil
}
