package workload

import (
	"fmt"
	"os/exec"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/ports"
	"github.com/stile-lock/stile/tools/internal/load"
)

// waysToLock shows what the disk costs one node's users who don't fit the other measurements.
func waysToLock(r *round) {
	addr, err := ports.Addr("127.0.0.1")
	if err != nil {
		r.fail(err)
		return
	}
	defer ports.Free(addr)
	overHTTP := func(*trial) load.Driver { return httpDriver{[]string{addr}, stileOverHTTP} }
	loadOf := func(d driver, p load.Plan) func(*trial) error {
		return func(t *trial) error { return t.load(d, p) }
	}
	contended := r.plan(nonces, 8, 1)
	contended.Contended, contended.HotKeys = 1, 1
	for _, row := range []struct {
		name    string
		measure func(*trial) error
	}{
		{"Go client, one caller", loadOf(throughClient, r.plan(nonces, 1, 1))},
		{"Go client, 8 callers on one key", loadOf(throughClient, contended)},
		{"HTTP, one caller", loadOf(overHTTP, r.plan(nonces, 1, 1))},
		{"HTTP, 64 callers", loadOf(overHTTP, r.plan(nonces, 64, 1))},
		{"`stile lock`, one after another", r.repeatCommand},
	} {
		sync := r.queue(row.name+": sync", r.stile(1, "--http", addr), row.measure)
		async := r.queue(row.name+": async", r.async(1, "--http", addr), row.measure)
		r.run()
		r.cell(row.name+", pairs/s", "sync mode", sync.rate)
		r.cell(row.name+", pairs/s", "async mode", async.rate)
	}
}

// repeatCommand runs `stile lock` with a command that ends at once.
func (r *round) repeatCommand(t *trial) error {
	began := time.Now()
	runs := 0
	for ; runs == 0 || time.Since(began) < r.Duration; runs++ {
		cmd := exec.CommandContext(t.ctx, r.Stile, "lock", "stile-bench/command", "--", "true")
		cmd.Env = append(rig.Environ(), "STILE_ADDRS="+t.node.Listen)
		out, err := cmd.CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s: %w: %s", cmd, err, out)
		}
	}
	t.rate = float64(runs) / time.Since(began).Seconds()
	return nil
}
