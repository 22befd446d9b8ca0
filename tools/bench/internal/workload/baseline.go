package workload

import "fmt"

// AgainstBaseline compares async mode with that of Env.Baseline, to show what a change costs the users of that mode.
var AgainstBaseline = Workload{Name: "async", Help: "async mode against that of another stiled", measure: asyncAgainstBaseline}

func asyncAgainstBaseline(r *round) {
	for _, nodes := range []int{1, 3} {
		for _, l := range []struct {
			name               string
			driver             driver
			connections, depth int
		}{
			{"Go client, one caller", throughClient, 1, 1},
			{"Go client, 64 callers", throughClient, 64, 1},
			{"depth 64", nonces.raw(), 64, 64},
		} {
			name := fmt.Sprintf("%d-node, %s", nodes, l.name)
			p := r.plan(nonces, l.connections, l.depth)
			this := r.load(name, r.async(nodes), l.driver, p)
			baseline := r.load(name+", baseline", r.async(nodes).of(r.Baseline), l.driver, p)
			r.run()
			r.report("throughput against the baseline", way{name: name}, this.rate/baseline.rate, atLeast(0.97))
			r.report("CPU time of the active node per pair against the baseline", way{name: name}, this.cpu/baseline.cpu, atMost(1.03))
		}
	}
}
