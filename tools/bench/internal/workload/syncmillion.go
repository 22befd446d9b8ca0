package workload

import "time"

// millionInSync measures two sizes of the table, to show how the costs grow.
func millionInSync(r *round) {
	for _, locks := range []int{r.held / 10, r.held} {
		column := locksColumn(locks)
		r.queueWithLogs(column, r.holding(locks, 1), func(t *trial) error {
			err := t.fill(nonces, locks, forever)
			if err != nil {
				return err
			}
			err = t.load(throughClient, r.plan(nonces, 64, 1))
			if err != nil {
				return err
			}
			r.cell("Go client, 64 callers, pairs/s", column, t.rate)
			// The changes of so many pairs take several times the table's size, so the node writes a snapshot.
			longest, err := t.longestWaitDuring(func() error { return t.runPairs(5*locks, r.plan(nonces, 4, 64)) })
			if err != nil {
				return err
			}
			r.cell("longest pair under a load that causes snapshots, ms", column, milliseconds(longest))
			r.cell("memory of the node, MiB", column, resident(t.node.Pid())/mebibyte)
			r.cell("disk usage, MiB", column, bytesOnDisk(t.node)/mebibyte)
			return r.restart(t, column, locks)
		})
		r.run()
	}
}

// longestWaitDuring returns the time of a client's slowest pair while the work runs.
func (t *trial) longestWaitDuring(work func() error) (time.Duration, error) {
	sessions, err := t.open(nonces, 1)
	if err != nil {
		return 0, err
	}
	done := make(chan error, 1)
	go func() { done <- work() }()
	return sessions[0].longestWait(done)
}

// restart kills the node, and fails unless it comes back with its locks.
func (r *round) restart(t *trial, column string, locks int) error {
	t.node.Kill()
	began := time.Now()
	err := t.node.Launch()
	if err != nil {
		return err
	}
	_, err = t.awaitReady(t.node, locks)
	if err != nil {
		return err
	}
	r.cell("time of a restart after `kill -9`, ms", column, milliseconds(time.Since(began)))
	r.cell("peak memory of the restarted node, MiB", column, peakResident(t.node.Pid())/mebibyte)
	return nil
}
