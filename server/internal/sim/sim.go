package sim

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

// Options describe a run. Options with their zero value are drawn from the seed.
type Options struct {
	Seed   uint64
	Nodes  int
	Mode   string   // "async", "sync", "priority" for either of them, "quorum"
	Faults []string // only these kinds; ["none"] for none
	Log    io.Writer
	Mutant string // a rule to break, see mutant.go

	// Partitions lets only links fail. Then no lock may be lost.
	Partitions bool

	logged bool
}

// Result is the result of a run.
type Result struct {
	Seed    uint64
	Failure string   // empty if all is well
	Log     []string // the last lines before the failure
	Plan    string
	Counts  map[string]int
	Events  int
	Hash    uint64 // of all that happened
	Length  Time

	options Options
}

// Replay is the command that shows the run again.
func (r *Result) Replay() string {
	cmd := fmt.Sprintf("stile-sim -seed %d -v", r.Seed)
	if o := &r.options; o.Nodes > 0 {
		cmd += fmt.Sprintf(" -nodes %d", o.Nodes)
	}
	if r.options.Mode != "" {
		cmd += " -mode " + r.options.Mode
	}
	if r.options.Partitions {
		cmd += " -partitions"
	}
	if len(r.options.Faults) > 0 {
		cmd += " -faults " + strings.Join(r.options.Faults, ",")
	}
	return cmd
}

func (r *Result) String() string {
	if r.Failure == "" {
		return fmt.Sprintf("seed %d: all is well after %v, %d events", r.Seed, r.Length, r.Events)
	}
	return fmt.Sprintf("%s\n\nseed %d failed at %v: %s\nplan: %s\nagain, with the whole log: %s\n",
		strings.Join(r.Log, "\n"), r.Seed, r.Length, r.Failure, r.Plan, r.Replay())
}

// Run runs a cluster. A run that fails is run again, for its log.
func Run(o Options) *Result {
	o.logged = o.Log != nil
	r := run(o)
	if r.Failure != "" && !o.logged {
		o.logged = true
		again := run(o)
		if again.Failure != r.Failure {
			again.Failure = fmt.Sprintf("%s, and the second time: %s", r.Failure, again.Failure)
		}
		r = again
	}
	return r
}

// Sim is a run.
type Sim struct {
	opt     Options
	rng     *rand.Rand
	now     Time
	queue   queue
	events  int
	actions int // of members within the present event
	log     journal
	payload []byte // that a member is reading
	counts  map[string]int

	plan     plan
	accounts *accountsFile // the latest; nil: the run has none
	net      *network
	nodes    []*node
	clients  []*client
	requests []*request
	slow     []Time // by from*nodes+to: until when the direction is slow
	refused  []Time // until when a firewall refuses connections
	lossy    []Time // until when large frames are lost

	lists lists

	noFaultsUntil Time // a lasting fault has the cluster to itself

	quiet    bool // the faults are over, or rest
	draining bool // clients begin nothing

	// For tests that follow a script.
	failed func(text string)                    // instead of a panic
	tap    func(from, to *node, payload []byte) // sees what nodes send

	checks
}

// failed is what a check panics with.
type failed struct{ text string }

func (s *Sim) fail(format string, args ...any) {
	if s.failed == nil {
		panic(failed{fmt.Sprintf(format, args...)})
	}
	s.failed(fmt.Sprintf(format, args...))
}

func newSim(o Options) *Sim {
	s := &Sim{opt: o, rng: rand.New(rand.NewPCG(o.Seed, 0x5711e)), counts: make(map[string]int)}
	s.log.on, s.log.out = o.logged, o.Log
	return s
}

func run(o Options) (r *Result) {
	s := newSim(o)
	r = &Result{Seed: o.Seed, Counts: s.counts, options: o}
	defer func() {
		if e := recover(); e != nil {
			if f, ok := e.(failed); ok {
				r.Failure = f.text
			} else {
				r.Failure = fmt.Sprintf("panic: %v\n%s", e, debug.Stack())
			}
			s.logf("FAILED: %s", r.Failure)
		}
		r.Log = s.log.tail()
		r.Events, r.Length, r.Plan = s.events, s.now, s.plan.String()
		r.Hash = s.log.sum ^ s.rng.Uint64() ^ uint64(s.events)
	}()
	s.draw()
	s.logf("plan: %v", &s.plan)
	s.build()
	s.begin()
	s.chaos()
	s.settle()
	return r
}

// build makes the machines of the plan. No process runs on them yet.
func (s *Sim) build() {
	s.net = newNetwork(s, s.plan.nodes+s.plan.clients+1)
	pairs := s.plan.nodes * s.plan.nodes
	s.slow, s.refused, s.lossy = make([]Time, pairs), make([]Time, pairs), make([]Time, pairs)
	s.initChecks()
	for i := range s.plan.nodes {
		n := &node{s: s, id: i, wantUp: true, old: s.plan.upgrading, clockOffset: s.drawOffset(), failureTimeout: failureTimeout}
		n.storesNothing = s.plan.mixed
		n.disk = disk{s: s, files: waltest.New(), volume: s.drawVolume()}
		s.nodes = append(s.nodes, n)
	}
	if s.plan.patient {
		s.nodes[0].failureTimeout *= 3
	}
	if !s.plan.quorum {
		s.monitorCopies()
	}
}

// begin starts the nodes, the clients and the checks.
func (s *Sim) begin() {
	if s.plan.accounts {
		s.accounts = s.drawAccounts()
	}
	s.drawFirstList()
	if s.plan.lateStart > 0 {
		s.restart(s.nodes[s.rng.IntN(len(s.nodes))], s.plan.lateStart)
	}
	for _, n := range s.nodes {
		s.restart(n, s.between(0, s.plan.startSpread))
	}
	for i := range s.plan.clients + 1 {
		s.clients = append(s.clients, s.newClient(i, i == s.plan.clients))
	}
	s.after(monitorEvery, s.monitor)
	s.addSleepers()
	s.turnPermit()
}

// step lets the next event happen, and reports whether one was due by the time.
func (s *Sim) step(until Time) bool {
	if len(s.queue.heap) == 0 || s.queue.heap[0].at > until {
		return false
	}
	e := s.queue.pop()
	s.now, s.actions = e.at, 0
	if s.events++; s.events > 4_000_000 {
		s.fail("the run does not end")
	}
	e.f()
	s.monitoring = false
	return true
}

// checkProgress is called when a member sends or logs something. A member that does so without end within one
// event would hang its node, and the run.
func (s *Sim) checkProgress(p *process) {
	s.actions++
	if s.actions > 100_000 {
		s.fail("n%d is in an endless loop", p.n.id)
	}
}

// run lets time pass. No event may call it.
func (s *Sim) run(d Time) {
	end := s.now + d
	for s.step(end) {
	}
	s.now = end
}

// await lets time pass until there is no problem any more, and fails after the limit.
func (s *Sim) await(limit Time, problem func() string) {
	for end := s.now + limit; problem() != ""; s.run(heartbeat / 4) {
		if s.now > end {
			s.fail("%s, after %v", problem(), limit)
		}
	}
}

// way is the index of a direction between two nodes.
func (s *Sim) way(from, to int) int { return from*s.plan.nodes + to }

func (s *Sim) at(t Time, f func()) { s.queue.push(t, f) }

func (s *Sim) after(d Time, f func()) { s.queue.push(s.now+d, f) }

func (s *Sim) logf(format string, args ...any) {
	if s.log.on {
		s.log.write(s.now, fmt.Sprintf(format, args...))
	}
}

func (s *Sim) count(what string) { s.counts[what]++ }

// between draws a time.
func (s *Sim) between(a, b Time) Time {
	if b <= a {
		return a
	}
	return a + Time(s.rng.Int64N(int64(b-a)))
}

func (s *Sim) chance(p float64) bool { return p > 0 && s.rng.Float64() < p }

// latency draws the time of a packet on its way.
func (s *Sim) latency(from, to int) Time {
	d := s.between(s.plan.latency/2, s.plan.latency*3/2)
	if s.chance(s.plan.late) {
		d += s.between(0, s.plan.latest)
		if d > heartbeat/2 && max(from, to) < len(s.nodes) {
			s.history.overdueAt = max(s.history.overdueAt, s.now)
		}
	}
	return d + s.resendTime(from, to) + s.addedDelay(from, to)
}

// timeToSend is how long data between two nodes takes. A slow link is fast again when its fault ends.
func (s *Sim) timeToSend(from, to, bytes int) Time {
	at := func(bandwidth int) Time { return Time(bytes) * time.Second / Time(bandwidth) }
	fast := at(10 << 20)
	if slowFor := s.slow[from*s.plan.nodes+to] - s.now; slowFor > 0 {
		slow := min(at(s.plan.slowBandwidth), slowFor+fast)
		s.service.slowDataUntil = max(s.service.slowDataUntil, s.now+slow)
		return slow
	}
	return fast
}

// Count is one line of what runs have exercised.
type Count struct {
	What string
	N    int
}

// Sorted returns counts in order of their names.
func Sorted(counts map[string]int) []Count {
	var out []Count
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		out = append(out, Count{what, counts[what]})
	}
	return out
}
