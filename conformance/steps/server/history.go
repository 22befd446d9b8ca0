package server

import (
	"errors"
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/conformance/internal/workload"
	"github.com/stile-lock/stile/conformance/suite"
)

const (
	// workloadLease is short, because the server may be in use. The workload gives only a few keys a longer lease.
	workloadLease = 5 * time.Second
	// contendedLease is short, so that a contended key changes hands several times.
	contendedLease = 1200 * time.Millisecond
	// changeEvery is the pause between two changes of the held keys.
	changeEvery = time.Second
)

// historySteps registers the steps of the mixed workload.
func (s *scenario) historySteps(step func(expression string, f any)) {
	var load *workload.Workload
	step(`^a mixed workload that holds up to (\d+) keys runs for (\d+) s$`, func(keys, seconds int) (err error) {
		load, err = s.runWorkload(keys, time.Duration(seconds)*time.Second)
		return err
	})
	step(`^the history of the workload follows the protocol$`, func() error {
		if load == nil {
			return errors.New("no workload runs")
		}
		return load.Finish()
	})
}

func (s *scenario) runWorkload(keys int, length time.Duration) (*workload.Workload, error) {
	if limit := s.t.Limits["held"]; limit > 0 {
		keys = min(keys, limit/4)
	}
	load, err := workload.Start(s.w, workload.Options{
		Nodes: []workload.Node{{Name: "the server", Addr: s.t.Addr}}, Dial: s.t.dialTo, Hello: s.t.hello(),
		Keys: keys, Lease: workloadLease, ContendedLease: contendedLease,
		Promises: history.Promises{Late: suite.ServerAnswer},
	})
	for left := length; err == nil && left > 0; left -= changeEvery {
		load.Change()
		err = s.w.Sleep(changeEvery)
	}
	return load, err
}
