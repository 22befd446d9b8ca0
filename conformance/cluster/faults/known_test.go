//go:build linux

package faults

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/faults/internal/judge"
)

// knownFaults are faults of today's product. They are counted, and don't fail the test. Whoever
// fixes one removes its entry here, and its line in docs/guarantees.md.
var knownFaults = []struct {
	what    string
	rule    judge.Rule
	callers []string // nil: any
	only    func(judge.Finding) bool
}{
	{
		what: "with fast release, a client's try in a failover is refused by the lock that it has just released",
		rule: judge.OwnLockInTheWay, only: duringFault,
	},
	{
		what: "once gives up sending its record after 10 s, so the job runs again",
		rule: judge.OnceTwice, callers: []string{"go", "typescript"},
		only: func(f judge.Finding) bool { return f.CallTook >= 10*time.Second },
	},
}

func duringFault(f judge.Finding) bool { return f.DuringFault }

// known returns the description of the known fault that a finding shows.
func known(f judge.Finding) (what string, isKnown bool) {
	for _, k := range knownFaults {
		byCaller := k.callers == nil || slices.Contains(k.callers, f.Caller)
		if k.rule == f.Rule && byCaller && k.only(f) {
			return k.what, true
		}
	}
	return "", false
}
