package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// plan is what a run is made of.
type plan struct {
	nodes, clients, keys int
	sameKeys             bool // clients wait for one key twice at a time

	sync, quorum   bool
	failback       time.Duration
	startupTimeout time.Duration
	keepLog        int  // bytes of the stream
	upgrading      bool // nodes begin with the oldest cluster version, and may restart with the next
	scripted       bool // a test says what happens, and its tables may be too large to compare after each change

	newKeyEvery  Time // a new key replaces the oldest one; 0: the keys stay
	keepFinished int  // ended acquires that a node keeps for an absent node; 0: as in a real node

	accounts bool // most clients have one, with quotas
	limits   limits

	// In sync mode.
	peerWait    Time
	flush       Time  // how long one takes, on average
	unit        int64 // see tablefile.Config
	noBootClock bool
	mixed       bool // nodes begin in async mode, and may restart in sync mode
	forgets     bool // no node has a disk for its table, as in the test server

	// In quorum mode.
	snapshotAfter int  // bytes of the log
	tail          int  // bytes of it that stay in memory
	slowLog       Time // is added to each write of it
	patient       bool // the first node has a longer failure timeout, so it stays active beside its successor

	latency       Time    // of a packet, on average
	late          float64 // the part of them that is later
	latest        Time    // by that much at most
	window        int     // bytes that a process may leave unread before the other end waits
	chunk         int     // length of a data frame at most
	slowBandwidth int     // bytes a second, where a fault slows a link

	wall                     Time // of the clocks at the beginning, since the first epoch
	clockSpread              Time
	fewTokens                bool // epochs begin near the end of their tokens
	slowWrites, failedWrites float64

	startSpread Time
	lateStart   Time    // of one node; 0: none is late
	chaos       Time    // faults until then
	gap         Time    // between two of them
	longCut     Time    // how long a cut lasts at most
	longHold    Time    // how long a client renews its lock at most
	hurry       float64 // the part of them that follows at once
	lostResets  float64
	weights     []int   // of each kind of fault
	stayDown    float64 // the chance of a dead node to stay so
}

func (s *Sim) draw() {
	p := &s.plan
	p.sync, p.quorum = s.chance(0.5), s.chance(1.0/3) && !s.opt.Partitions
	if m := cmp.Or(s.opt.Mode, mutants[mutant(s.opt.Mutant)]); m != "" {
		p.sync, p.quorum = m == "sync" || m == "priority" && p.sync, m == "quorum"
	}
	p.nodes = pick(s, 2, 2, 3, 3, 3, 3, 4, 5)
	if p.quorum {
		p.sync, p.nodes = false, pick(s, 1, 2, 3, 3, 3, 3, 4, 5, 5)
		p.snapshotAfter, p.patient = 2048<<s.rng.IntN(4), s.chance(0.3)
		p.tail = 512 << s.rng.IntN(7)
		if s.chance(0.1) {
			p.slowLog = s.between(0, 100*time.Millisecond)
		}
	}
	if p.sync {
		s.drawSync()
	}
	p.nodes = cmp.Or(s.opt.Nodes, p.nodes)
	p.startupTimeout, p.upgrading = time.Second, s.chance(0.3)
	p.accounts = s.chance(0.5)
	if s.chance(0.3) {
		p.limits = limits{held: pick(s, 0, 2, 3, 4), waiters: pick(s, 0, 2, 4), watchers: pick(s, 0, 1, 2)}
	}
	if s.chance(0.1) {
		p.lateStart = s.between(3*time.Second, 6*time.Second)
	}
	p.clients = 5 + s.rng.IntN(6)
	p.keys = 3 + s.rng.IntN(4)
	p.sameKeys = s.chance(0.25)
	p.failback = pick(s, time.Second, time.Second, time.Second, 300*time.Millisecond, 0, 2*time.Second)
	if s.chance(0.05) {
		p.failback = -1
	}
	p.keepLog = pick(s, 0, 0, 0, 2048, 4096)
	p.latency = pick(s, 100*time.Microsecond, 300*time.Microsecond, time.Millisecond, time.Millisecond, 5*time.Millisecond, 20*time.Millisecond)
	p.late = pick(s, 0, 0, 0.01, 0.05)
	p.latest = pick(s, 10*time.Millisecond, 50*time.Millisecond, 150*time.Millisecond)
	p.window = pick(s, 4<<10, 16<<10, 256<<10)
	p.chunk = pick(s, 512, 1024, 64<<10)
	p.slowBandwidth = pick(s, 1<<10, 3<<10, 10<<10)
	// The middle of 2026, at any part of a second.
	p.wall = 46_000_000*time.Second + s.between(0, 1000*time.Second)
	p.clockSpread = pick(s, 0, 10*time.Millisecond, 10*time.Millisecond, 500*time.Millisecond, 3*time.Second, time.Hour)
	p.fewTokens = s.chance(0.08)
	p.slowWrites = pick(s, 0, 0, 0.05, 0.3)
	p.failedWrites = pick(s, 0, 0, 0, 0.05, 0.2)
	p.startSpread = pick(s, 0, 100*time.Millisecond, 1500*time.Millisecond, 3*time.Second)
	p.chaos = s.between(6*time.Second, 14*time.Second)
	p.gap = pick(s, 300*time.Millisecond, time.Second, time.Second, 2*time.Second, 4*time.Second)
	p.hurry = pick(s, 0, 0.2, 0.5)
	p.lostResets = pick(s, 0, 0.3, 0.3, 0.8)
	p.stayDown = pick(s, 0, 0, 0.3)
	if p.quorum {
		p.chaos, p.stayDown = p.chaos+6*time.Second, 0 // it has more kinds of faults, and needs its majority
	}
	p.longCut, p.longHold = 5*time.Second, 3*time.Second
	s.drawFaults()
	if s.losesDisks() {
		p.fewTokens = false // the millisecond that they begin with is what counts then
	}
}

// drawSync draws what only sync mode has. The peer wait is short, but longer than the clients' leases.
func (s *Sim) drawSync() {
	p := &s.plan
	p.peerWait = defaultLease + time.Second
	p.flush = pick(s, 200*time.Microsecond, time.Millisecond, 5*time.Millisecond, 20*time.Millisecond)
	p.unit = pick[int64](s, 4, 4, 16)
	p.noBootClock, p.mixed = s.chance(0.2), s.chance(0.15)
	p.forgets = s.chance(0.3) && p.mixed
	if s.chance(0.1) && !s.opt.Partitions {
		p.nodes = 1
	}
}

// drawFaults draws which kinds of faults the run has: all of them in some
// runs, a few in most, so that one does not always hide the other.
func (s *Sim) drawFaults() {
	p := &s.plan
	p.weights = make([]int, len(faults))
	most := s.chance(0.2)
	firstOfSync := len(faults) - len(syncFaults)
	for i := range faults {
		if i >= firstOfSync && !p.sync {
			break
		}
		if faults[i].name == shutOutFault && !slices.Contains(s.opt.Faults, shutOutFault) {
			continue
		}
		on := most || s.chance(0.3)
		w := 1 + s.rng.IntN(4)
		if len(s.opt.Faults) > 0 {
			on = slices.Contains(s.opt.Faults, faults[i].name)
		}
		if p.quorum && faults[i].name == "list" {
			continue // a majority must agree to a change, which guests_test.go shows
		}
		ofQuorum := i >= firstOfSync-len(quorumFaults) && i < firstOfSync
		if on && (p.quorum || !ofQuorum) {
			p.weights[i] = w
		}
	}
	if len(s.opt.Faults) == 0 && s.chance(0.03) {
		clear(p.weights)
	}
	if s.opt.Partitions {
		for i := range faults {
			p.weights[i] = 0
			if slices.Contains(partitions, faults[i].name) {
				p.weights[i] = 1
			}
		}
		p.longCut, p.longHold, p.failedWrites = 12*time.Second, 12*time.Second, 0
	}
}

func (s *Sim) drawOffset() time.Duration {
	return s.between(-s.plan.clockSpread, s.plan.clockSpread+1)
}

func pick[T any](s *Sim, of ...T) T { return of[s.rng.IntN(len(of))] }

func (p *plan) String() string {
	var kinds []string
	for i, w := range p.weights {
		if w > 0 {
			kinds = append(kinds, fmt.Sprintf("%s %d", faults[i].name, w))
		}
	}
	return fmt.Sprintf("%d nodes, %d clients, %d keys, sync %v, quorum %v, upgrading %v, failback %v, keep %d, latency %v (%.2f later by up to %v), "+
		"window %d, chunk %d, slow %d B/s, clocks %v apart, few tokens %v, slow writes %.2f, failed writes %.2f, faults until %v every %v (%.1f at once), "+
		"flush %v, unit %d, no boot clock %v, mixed %v (old nodes in sync mode %v), "+
		"snapshot after %d, tail %d, slow log %v, patient %v, accounts %v, limits %+v, late start %v, lost resets %.1f: %s",
		p.nodes, p.clients, p.keys, p.sync, p.quorum, p.upgrading, p.failback, p.keepLog, p.latency, p.late, p.latest,
		p.window, p.chunk, p.slowBandwidth, p.clockSpread, p.fewTokens, p.slowWrites, p.failedWrites, p.chaos, p.gap, p.hurry,
		p.flush, p.unit, p.noBootClock, p.mixed, p.forgets,
		p.snapshotAfter, p.tail, p.slowLog, p.patient, p.accounts, p.limits, p.lateStart, p.lostResets, strings.Join(kinds, ", "))
}
