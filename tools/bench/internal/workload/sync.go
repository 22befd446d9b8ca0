package workload

import "fmt"

const syncAgainstBaseline = "sync mode, as a multiple of the baseline"

var (
	baselineAlone   = side{name: "baseline", library: "stile", servers: "baseline"}
	baselineOfThree = side{name: "baseline", library: "stile", servers: "baseline of three nodes"}
)

// besideValkeyOnDisk measures only the default release on loopback, so it is quick enough to repeat while tuning.
func besideValkeyOnDisk(r *round) {
	for _, setup := range []struct {
		name     string
		baseline side
		comparison
	}{{"one node", baselineAlone, goAlone}, {"three nodes", baselineOfThree, goThree}} {
		for _, in := range setup.cells {
			if !in.far {
				r.syncCell(setup.name, setup.comparison, in, setup.baseline)
			}
		}
	}
}

func (r *round) syncCell(nodes string, c comparison, in cell, baseline side) {
	column := nodes + ", " + callersName(in.callers)
	rival := c.rivals[0]
	sides := []side{c.stile, rival}
	if r.Baseline != "" {
		sides = append(sides, baseline)
	}
	rates := map[side]float64{}
	for _, s := range sides {
		r.step(column+", "+s.name, func() error {
			result, err := r.turn(c, in.situation, s)
			rates[s] = result.rate
			return err
		})
	}
	r.run()
	r.cell("sync mode, pairs/s", column, rates[c.stile])
	r.cell("Valkey, pairs/s", column, rates[rival])
	r.report("throughput of sync mode relative to Valkey", way{name: column}, rates[c.stile]/rates[rival], atLeast(in.byDefault))
	if r.Baseline != "" {
		r.cell(baselineRate, column, rates[baseline])
		r.cell(syncAgainstBaseline, column, rates[c.stile]/rates[baseline])
	}
	if r.Profiles != "" && r.first {
		r.step(column+", profiles", func() error { return r.profile(c, in.situation) })
		r.run()
	}
}

func callersName(callers int) string {
	if callers == 1 {
		return "one caller"
	}
	return fmt.Sprint(callers, " callers")
}

// of returns the same servers with another program.
func (s server) of(program string) server {
	s.program = program
	return s
}
