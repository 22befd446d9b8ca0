package workload

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"time"
)

const (
	busyFigure = "use of the processors between the rounds, %"
	busyAbove  = 15
)

// processorUse returns the percentage of the processors' time that is not idle during d.
func processorUse(d time.Duration) (float64, error) {
	read := func() (idle, all float64, err error) {
		content, err := os.ReadFile("/proc/stat")
		if err != nil {
			return 0, 0, fmt.Errorf("these workloads need Linux: %w", err)
		}
		var user, nice, system, waiting, irq, softirq, stolen float64
		_, err = fmt.Sscanf(string(content), "cpu %f %f %f %f %f %f %f %f", &user, &nice, &system, &idle, &waiting, &irq, &softirq, &stolen)
		return idle + waiting, user + nice + system + idle + waiting + irq + softirq + stolen, err
	}
	idleBefore, before, err := read()
	if err != nil {
		return 0, err
	}
	time.Sleep(d)
	idle, all, err := read()
	return 100 * (1 - (idle-idleBefore)/(all-before)), err
}

// AwaitQuiet fails if other programs keep the processors busy for five seconds.
func AwaitQuiet() error {
	for try := 1; ; try++ {
		use, err := processorUse(500 * time.Millisecond)
		if err != nil || use <= busyAbove {
			return err
		}
		if try == 10 {
			return fmt.Errorf("other programs use %.0f %% of the processors: stop them, or measure with --busy", use)
		}
	}
}

// watched looks at the processors before each round, while its own programs are idle, and notes
// why the figures don't count.
func watched(measure func(*round)) func(*round) {
	return func(r *round) {
		use, err := processorUse(min(r.Duration, 250*time.Millisecond))
		if err != nil {
			r.fail(err)
			return
		}
		r.report(busyFigure, way{name: "by other programs"}, use, atMost(busyAbove))
		measure(r)
		r.table.Doubts = r.doubts()
	}
}

// doubts judges the rounds so far.
func (r *round) doubts() (doubts []string) {
	for _, row := range r.table.Figures {
		if row.Name == busyFigure && row.Median > busyAbove {
			doubts = append(doubts, "the machine was busy")
		}
		if want := r.RoundTrip.Seconds() * 1000; row.Name == relayFigure && math.Abs(row.Median-want) > want/5 {
			doubts = append(doubts, "the relay missed its round trip")
		}
	}
	unmeasured := func(row *Row) bool { return len(row.Rounds) == 0 && row.Name != busyFigure }
	if len(r.table.Missing) > 0 || slices.ContainsFunc(r.table.Figures, unmeasured) {
		doubts = append(doubts, "some were not measured")
	}
	if r.table.Rounds < cmp.Or(r.enough, 5) || r.Duration < Turns.Duration {
		doubts = append(doubts, "the run was short")
	}
	return doubts
}
