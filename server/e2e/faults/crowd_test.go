//go:build linux

package faults

import (
	"fmt"
	"sync"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/server/e2e/faults/internal/callers"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

const loadCaller = "load"

// startCallers returns a function that stops the callers, and may be called again.
func (r *run) startCallers(languages []string) (stop func()) {
	workers := r.openCallers(languages)
	probe, err := callers.OpenProbe(r.t.Context(), r.target)
	ok(r.t, err)
	r.probe = probe
	r.startLoad()
	r.crowd = callers.Start(r.Seed, workers)
	probing := callers.Start(r.Seed, []callers.Worker{probe.Worker()})
	return sync.OnceFunc(func() {
		probing.Stop()
		probe.Close()
		r.crowd.Stop()
		r.stopLoad()
	})
}

func (r *run) openCallers(languages []string) []callers.Worker {
	command := &callers.Command{Target: r.target, Program: r.Stile, SecretFile: r.secretPath(callers.CommandCaller)}
	workers := append(callers.Readers(r.target), callers.NewWire(r.target).Worker(), callers.NewHTTP(r.target).Worker(), command.Worker())
	resumer, err := callers.OpenResumer(r.t.Context(), r.target)
	ok(r.t, err)
	r.t.Cleanup(resumer.Close)
	workers = append(workers, resumer.Worker())
	if hasFeature(r.t, r.Stiled, "/soft-break") {
		stuck, err := callers.OpenStuck(r.t.Context(), r.target, r.secretPath(callers.StuckCaller))
		ok(r.t, err)
		r.t.Cleanup(stuck.Close)
		workers = append(workers, stuck.Workers()...)
	} else {
		fmt.Println("*** LEFT OUT: lifelines and soft breaks, because this stiled has no /soft-break.")
	}
	for _, language := range languages {
		library, err := callers.OpenLibrary(r.t.Context(), r.target, language, r.Testees[language])
		ok(r.t, err)
		r.t.Cleanup(library.Close)
		workers = append(workers, library.Workers()...)
	}
	return append(workers, callers.Leases(r.target), r.unrenewed.Worker())
}

// startLoad is only for quorum mode, because the model of package history has no lost grants.
func (r *run) startLoad() {
	if r.Mode != judge.Quorum {
		return
	}
	load := &rig.Load{
		Addrs: r.Addrs(), Workers: 4, Keys: 2, Prefix: "load/", Hold: 50 * time.Millisecond, Lease: 20 * time.Second,
		RetryFor: 10 * time.Second, Options: r.target.ClientOptions(loadCaller),
	}
	ok(r.t, load.Start())
	r.load = load
}

func (r *run) stopLoad() {
	if r.load != nil {
		r.record.Calls = append(r.record.Calls, r.load.Stop()...)
		r.load = nil
	}
}

// quietly runs a function while only the probe calls.
func (r *run) quietly(meanwhile func()) {
	r.crowd.Pause()
	r.stopLoad()
	r.probe.CallOften(true)
	time.Sleep(failureTimeout) // for the activities that have begun
	began := time.Now()
	meanwhile()
	r.happened(judge.Quiet, began)
	r.probe.CallOften(false)
	r.startLoad()
	r.crowd.Resume()
}

// waitForCallers waits until every activity of every caller has succeeded again.
func (r *run) waitForCallers() {
	r.crowd.RollCall()
	r.until("every caller succeeds", func() error {
		missing := r.crowd.Missing()
		if len(missing) > 0 {
			return fmt.Errorf("not %q", missing)
		}
		return nil
	})
}
