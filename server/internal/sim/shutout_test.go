package sim

import "testing"

func TestSimulationOfShutOutNodes(t *testing.T) {
	mixed := []string{shutOutFault, "quick-restart", "stop", "pause", "two-way", "reset", "handoff", "disk"}
	for name, faults := range map[string][]string{"alone": {shutOutFault}, "mixed": mixed} {
		t.Run(name, func(t *testing.T) {
			shutOut := 0
			runMany(Options{Mode: "priority", Faults: faults, Seed: *firstSeed}, max(20, *runs/10), Run, func(r *Result) bool {
				shutOut += r.Counts["active nodes shut out"]
				if r.Failure != "" {
					t.Error(r)
				}
				return r.Failure == ""
			})
			if shutOut == 0 {
				t.Error("no active node was shut out")
			}
		})
	}
}
