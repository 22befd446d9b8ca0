package workload

import "github.com/stile-lock/stile/tools/internal/load"

// latencyOfModes measures the Go client in an open loop, against three nodes in each mode.
func latencyOfModes(r *round) {
	modes := []string{"sync", "async", "quorum"}
	paced := r.pacedPlan()
	var samples []*sample
	for _, mode := range modes {
		nodes := r.stile(3, "--replication", mode)
		measured := r.queue(mode, nodes, func(t *trial) error { return t.timeAcquires(paced) })
		samples = append(samples, measured)
	}
	r.run()
	for i, mode := range modes {
		r.cell("p50 latency of an acquire, ms", mode+" mode", samples[i].p50/1e3)
		r.cell("p99 latency of an acquire, ms", mode+" mode", samples[i].p99/1e3)
	}
}

// timeAcquires leaves the releases out, because only an acquire is timed from when it was due.
// A stall therefore counts for every acquire that it delays.
func (t *trial) timeAcquires(p load.Plan) error {
	result, err := throughClient(t).Run(t.ctx, p)
	if err != nil {
		return err
	}
	t.setLatency(result.Acquire)
	t.rate = result.PairsPerSec
	t.late = result.Late.P99
	return nil
}
