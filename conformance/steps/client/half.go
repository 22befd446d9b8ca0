// Package client has the steps of the client half: a testee that is told what
// to do, and scripted servers that judge what its client sends.
//
// half.go makes the half, and scenario.go has the state of a scenario. The steps
// for callers are in calls.go, those that script servers in servers.go, and those
// that check the servers' log in seen.go.
package client

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/overlap"
	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/features"
)

// Half is the client half, about the client of a testee.
func Half(p testee.Program) suite.Half {
	t := &target{program: p}
	return suite.Half{
		Name: "client", Title: "a client", FS: features.Client(),
		Prepare: t.prepare, Register: t.register,
		// Nearly all of a scenario is waiting.
		Concurrency: 24, SlowStart: true, Rounds: 4,
	}
}

type target struct {
	program testee.Program
}

// prepare starts and stops one testee, to read its handshake and check that it
// exits.
func (t *target) prepare(ctx context.Context) (suite.Target, error) {
	s, err := testee.Open(ctx, t.program, nobody{})
	if err != nil {
		return suite.Target{}, err
	}
	if err := s.Close(); err != nil {
		return suite.Target{}, err
	}
	h := s.Hello
	lists := func(p string) bool { return slices.Contains(h.Profiles, p) }
	var judged []string
	if lists(report.Safe) || lists("core") && lists("keep") {
		judged = append(judged, report.Safe)
	}
	for _, p := range h.Profiles {
		if slices.Contains(suite.Profiles, p) && p != "cluster" && p != "basic" && p != report.Safe {
			judged = append(judged, p)
		}
	}
	absent := map[string]string{}
	for _, offer := range []string{"renew", "enter", "fork", "block"} {
		if !lists(offer) {
			absent[offer] = "the testee does not list " + offer
		}
	}
	if lists("forget") { // which needs renewal in the background
		delete(absent, "renew")
	}
	return suite.Target{
		Target: report.Target{
			Name:     t.program.String(),
			Hello:    strings.TrimSpace(fmt.Sprintf("%s %s", h.Client, h.Version)),
			Profiles: h.Profiles,
		},
		Judged: judged, Absent: absent,
	}, nil
}

func (t *target) register(sc *godog.ScenarioContext, w *suite.World) {
	s := &scenario{driver: driver{w: w, program: t.program}, callers: map[string]*caller{}, seen: map[*entry]bool{}}
	overlap.Watch(sc, w, overlap.ProvenOfClient)
	s.registerServers(sc)
	s.registerCalls(sc)
	s.registerSeen(sc)
	s.registerValue(sc)
	s.registerBlocks(sc)
	s.registerExit(sc)
	s.registerCount(sc)
	s.registerLate(sc)
	s.registerPassingOn(sc)
	s.registerPeriods(sc)
	s.registerSafe(sc)
	s.registerHistory(sc)
	s.registerTwoHolders(sc)
	s.registerProcesses(sc)
}

// nobody records nothing.
type nobody struct{}

func (nobody) Sent(string, string)         {}
func (nobody) Received(string, string)     {}
func (nobody) Note(string, string, ...any) {}
