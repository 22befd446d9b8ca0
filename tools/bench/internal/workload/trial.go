package workload

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/tools/internal/load"
)

// trial is one measurement, with its running servers.
type trial struct {
	sample
	ctx     context.Context // ends with the trial, which closes its connections
	cluster *rig.Cluster
	node    *rig.Node // the active one
	failed  int64     // calls and connections of all its loads
}

// run starts the servers, measures, and kills them.
func (t *trial) run(ctx context.Context, s server, measure func(*trial) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cluster, stop, err := s.start(ctx)
	if err != nil {
		return err
	}
	defer stop()
	t.cluster = cluster
	t.ctx, t.node = ctx, t.cluster.Node(1)
	return measure(t)
}

// load measures throughput, processor time and latency. The latency is that of hand-overs
// with one hot key; else that of acquires or of releases, whichever has the greater p99.
func (t *trial) load(d driver, p load.Plan) error {
	before := processorTime(t.node.Pid())
	res, err := d(t).Run(t.ctx, p)
	if err != nil {
		return err
	}
	t.rate, t.cpu = res.PairsPerSec, (processorTime(t.node.Pid())-before)/float64(res.AllPairs)
	t.failed += res.Failed + res.Lost + res.ConnectionsLost
	switch {
	case p.HotKeys == 1:
		t.setLatency(res.HandOver)
	case res.Release.P99 > res.Acquire.P99:
		t.setLatency(res.Release)
	default:
		t.setLatency(res.Acquire)
	}
	if p.Rate > 0 {
		t.late = res.Late.P99
	}
	return nil
}

// processorTime returns the microseconds that the present threads of a process have run, in user and kernel mode.
func processorTime(pid int) (sum float64) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	if len(threads) == 0 {
		return math.NaN()
	}
	for _, file := range threads {
		nanoseconds, _ := readNumbers(file)
		sum += nanoseconds / 1e3
	}
	return sum
}

// memoryPer measures the bytes by which the node's resident set grows for each of count things.
func (t *trial) memoryPer(count int, create func() error) error {
	file := fmt.Sprintf("/proc/%d/statm", t.node.Pid())
	_, before := readNumbers(file)
	err := create()
	_, after := readNumbers(file)
	t.each = (after - before) * float64(os.Getpagesize()) / float64(count)
	return err
}

// readNumbers returns the first two numbers of a file, or NaN.
func readNumbers(file string) (first, second float64) {
	content, _ := os.ReadFile(file)
	if _, err := fmt.Sscan(string(content), &first, &second); err != nil {
		return math.NaN(), math.NaN()
	}
	return first, second
}
