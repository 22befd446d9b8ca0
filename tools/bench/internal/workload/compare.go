package workload

import (
	"cmp"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

const relayFigure = "round trip of the relay, ms"

var byDefault, withOption = way{name: "default"}, way{name: "fast release"}

// The names of a comparison's figures.
func (c comparison) rate(s situation) string  { return c.client + ", " + s.name + ": pairs/s" }
func (c comparison) worst(s situation) string { return c.client + ", " + s.name + ": worst wait, ms" }
func (c comparison) ratio(s situation, rival side) string {
	return c.client + ", " + s.name + ": against " + rival.name
}

func (c comparison) cpu(s situation) string {
	return c.client + ", " + s.name + ": the client's CPU time per pair"
}

func compareAll(comparisons ...comparison) func(*round) {
	return watched(func(r *round) {
		// Only the relays run in this process. On one thread they cost the least.
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
		r.step("the relay", r.measureRelay)
		r.run()
		for _, c := range comparisons {
			for _, cell := range c.cells {
				r.compare(c, cell)
			}
		}
	})
}

// step queues a measurement whose failure ends the workload.
func (r *round) step(name string, measure func() error) {
	r.queued = append(r.queued, func() {
		if r.ctx.Err() != nil {
			return
		}
		if err := measure(); err != nil {
			r.fail(fmt.Errorf("%s: %s: %w", r.workload, name, err))
		}
	})
}

func (r *round) measureRelay() error {
	echo, err := r.stage.address("echo", r.echo())
	if err == nil && r.first {
		err = r.stage.calibrate(echo, r.RoundTrip)
	}
	if err != nil {
		return err
	}
	took, err := r.stage.roundTrip(echo)
	r.report(relayFigure, way{name: "to an echo server"}, took.Seconds()*1000, Aim{})
	return err
}

// compare gives each side a turn, one straight after the other.
func (r *round) compare(c comparison, in cell) {
	results := map[side]turnResult{}
	for _, s := range append([]side{c.stile, c.stile.fast()}, c.rivals...) {
		r.step(c.client+", "+in.name+", "+s.name, func() error {
			result, err := r.turn(c, in.situation, s)
			results[s] = result
			r.report(c.rate(in.situation), way{name: s.name}, result.rate, Aim{})
			if in.hot {
				r.report(c.worst(in.situation), way{name: s.name}, result.worst, Aim{})
			}
			if in.cpu > 0 {
				r.report(c.cpu(in.situation)+", µs", way{name: s.name}, result.cpu, Aim{})
			}
			return err
		})
	}
	r.run()
	for _, rival := range c.rivals {
		r.report(c.ratio(in.situation, rival), byDefault, results[c.stile].rate/results[rival].rate, atLeast(in.byDefault))
		r.report(c.ratio(in.situation, rival), withOption, results[c.stile.fast()].rate/results[rival].rate, atLeast(in.withOption))
		in.byDefault, in.withOption = 0, 0
	}
	if in.cpu > 0 {
		rival := c.rivals[0]
		r.report(c.cpu(in.situation)+" against "+rival.name, byDefault, results[c.stile].cpu/results[rival].cpu, atMost(in.cpu))
	}
}

// turnResult has the figures of one turn.
type turnResult struct {
	rate  float64 // pairs per second
	worst float64 // wait, in milliseconds
	cpu   float64 // microseconds of the speed program per pair
}

// turn warms a side up, and measures it.
func (r *round) turn(c comparison, in situation, s side) (result turnResult, err error) {
	p, err := r.stage.program(c.program.command(r.Env))
	if err != nil {
		return result, err
	}
	t := turn{style: cmp.Or(s.style, c.style), library: s.library, callers: in.callers}
	if in.hot {
		t.style = "hot"
	}
	if in.variant != "" {
		t.style += "/" + in.variant
	}
	if t.addr, err = r.stage.address(s.servers, services[s.servers](r)); err != nil {
		return result, err
	}
	warmup := r.Warmup
	if r.first {
		r.noteVersionsOf(s, p)
		if r.Duration >= Turns.Duration {
			warmup += c.program.jit
		}
	}
	relayed := func() int64 { return 0 }
	if in.far {
		relay, err := r.stage.relayTo(t.addr)
		if err != nil {
			return result, err
		}
		t.addr, relayed = relay.Addr, relay.Requests.Load
	}
	if _, _, err := p.take(t, warmup); err != nil {
		return result, err
	}
	before := relayed()
	cpuBefore := processorTime(p.cmd.Process.Pid)
	result.rate, result.worst, err = p.take(t, r.Duration)
	pairs := result.rate * r.Duration.Seconds()
	result.cpu = (processorTime(p.cmd.Process.Pid) - cpuBefore) / pairs
	// Each acquire has at least the bytes of its key.
	if err == nil && in.far && float64(relayed()-before) < pairs*float64(len("speed/0")) {
		err = errors.New("the client went around the relay")
	}
	return result, err
}

func (r *round) noteVersionsOf(s side, p *program) {
	postgres, _ := r.postgresProgram() // if this side needs it, it has started
	product, _, _ := strings.Cut(s.servers, " ")
	if program, ok := map[string]string{"Redis": r.Redis, "Valkey": r.Valkey, "etcd": r.Etcd, "PostgreSQL": postgres}[product]; ok {
		r.noteVersion(product, program)
	}
	r.table.Versions = union(r.table.Versions, p.versions)
}

var versionNumber = regexp.MustCompile(`\d+(\.\d+)+`)

func (r *round) noteVersion(name, program string) {
	out, _ := exec.CommandContext(r.ctx, program, "--version").Output()
	r.table.Versions = union(r.table.Versions, []string{name + " " + cmp.Or(string(versionNumber.Find(out)), "of an unknown version")})
}

// union appends what the list lacks.
func union(list, more []string) []string {
	for _, s := range more {
		if !slices.Contains(list, s) {
			list = append(list, s)
		}
	}
	return list
}
