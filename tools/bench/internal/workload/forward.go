package workload

import (
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/ports"
	"github.com/stile-lock/stile/tools/internal/load"
)

// extraHop compares the active node's own port with a standby's --listen-forward, in async mode.
func extraHop(r *round) {
	addr, err := ports.Addr("127.0.0.1")
	if err != nil {
		r.fail(err)
		return
	}
	defer ports.Free(addr)
	usual := r.async(3)
	nodes := usual
	nodes.args = func(c *rig.Cluster, n *rig.Node) []string {
		if n.ID != 2 {
			return usual.args(c, n)
		}
		return append(usual.args(c, n), "--listen-forward", addr)
	}
	throughStandby := func(*trial) load.Driver { return load.Raw{Addr: addr, Wire: load.Stile{Nonces: true}} }
	compare := func(row string, callers int, figure func(*sample) float64) {
		p := r.plan(nonces, callers, 1)
		direct := r.load(row+": direct", nodes, nonces.raw(), p)
		forwarded := r.load(row+": forwarded", nodes, throughStandby, p)
		r.run()
		r.cell(row, "at the active node", figure(direct))
		r.cell(row, "through a standby", figure(forwarded))
	}
	compare("time per pair with one caller, µs", 1, func(s *sample) float64 { return 1e6 / s.rate })
	compare("pairs/s with 64 callers", 64, func(s *sample) float64 { return s.rate })
}
