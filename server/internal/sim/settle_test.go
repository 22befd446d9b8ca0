package sim

import (
	"testing"
	"time"
)

// awaitRest may look at the cluster at any moment of a late failback, and must then go on waiting.
// An outage with another cause must not get that time.
func TestOnlyAFailbackMayBeLate(t *testing.T) {
	for _, mode := range []string{"async", "sync", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			w := startCluster(t, 1, 3, func(p *plan) {
				if mode == "quorum" {
					majority(p)
				}
				p.sync, p.failback = mode == "sync", 4*time.Second
			})
			first := w.nodes[0]
			first.kill()
			w.run(2 * failureTimeout)
			first.start()
			w.run(2 * failureTimeout)
			sawGap := false
			w.until("the failback is over", func() bool {
				problem, late := w.unrest()
				if problem != "" && !late {
					t.Fatalf("a failback does not excuse: %s", problem)
				}
				sawGap = sawGap || problem == "nobody is active"
				return problem == ""
			})
			if !sawGap {
				t.Fatal("some node was always active, so this shows nothing")
			}

			w.run(failbackGap)
			first.wantUp = false
			first.kill()
			problem, late := w.unrest()
			if problem != "nobody is active" || late {
				t.Errorf("after a crash, the problem is %q, and may last long: %t", problem, late)
			}
		})
	}
}
