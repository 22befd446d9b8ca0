package clusterloop

import (
	"testing"
	"time"
)

func TestBootClock(t *testing.T) {
	var monotonic, late time.Duration
	boot, wall, calls := time.Minute, 500_000*time.Hour, 0
	c := bootClock{measure: func() time.Duration {
		calls++
		return boot - monotonic - late
	}}
	for _, step := range []struct {
		name                  string
		run, sleep, set, late time.Duration
		calls                 int
	}{
		{name: "the first reading", calls: 1},
		{name: "the machine runs", run: time.Hour},
		{name: "it sleeps briefly", sleep: 2 * time.Millisecond, calls: 1},
		{name: "it runs again", run: time.Second},
		{name: "the wall clock is set ahead", set: time.Hour, calls: 1},
		{name: "it sleeps, and the wall clock is set back", sleep: time.Minute, set: -time.Hour, calls: 1},
		{name: "the process is paused while it measures", set: time.Hour, late: time.Second, calls: 1},
	} {
		monotonic += step.run
		boot += step.run + step.sleep
		wall += step.run + step.sleep + step.set
		late, calls = step.late, 0
		if got := c.at(monotonic, wall); got != boot || calls != step.calls {
			t.Errorf("%s: %v after %d system calls, want %v after %d", step.name, got, calls, boot, step.calls)
		}
	}
}
