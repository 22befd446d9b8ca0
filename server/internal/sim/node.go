package sim

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

const (
	heartbeat      = 200 * time.Millisecond
	failureTimeout = time.Second
)

// node is a machine with a disk, on which one process after the other runs.
type node struct {
	s    *Sim
	id   int
	proc *process // nil: none runs
	disk disk

	clockOffset  time.Duration // of its wall clock
	starts       int
	taken        uint32 // the highest epoch it ever took
	takenAt      Time   // the latest time that an epoch of it stands for, with the part of the second
	downAt       Time   // when the last process ended
	wantUp       bool   // it is to be restarted in the end
	removed      bool   // from the list, so no further process starts
	restarting   bool
	incompatible bool // its next process has other settings

	version        int  // of the cluster, as its last process knew it
	chosen         bool // by an operator for a handoff, so it may keep the role
	old            bool // its release speaks only the oldest cluster version
	failureTimeout time.Duration
	peers          contract.List // nil: all nodes
	mute           uint          // no data is written to these nodes, as bits

	lossRate  float64 // the part of its packets that is lost
	lossUntil Time
	delay     packetDelay

	storesNothing bool  // it keeps the table only in memory, although the run is in sync mode
	foreign       bool  // its files have the table of another installation
	boot          int   // counts its power cuts
	bootOrigin    *Time // by which its boot clock is ahead of the run; nil: no process has read it since the boot
	last          lastTable
}

// process is one life of a node. It is the Environment and the Table of its
// member.
type process struct {
	s           *Sim
	n           *node
	incarnation uint64
	begun       Time
	origin      Time // of its clock

	peers      contract.List
	durability contract.Durability

	incompatible bool // it can have links only with other incompatible ones
	shutOut      bool // it has had no link since the notice
	dead, done   bool
	stopping     bool
	told         bool // the member was told to stop
	paused       bool
	pausedAt     Time
	wokeAt       Time
	endedAt      Time
	longPauseAt  Time // when a pause of more than half a failure timeout last ended
	pausedAgain  bool // the pause is one of a series, which counts as one fault
	ticking      bool // the next tick is scheduled
	backlog      []func()
	inSplitUntil Time // see noteEndOfSplit

	member   contract.Member
	priority *cluster.Member // the member, without a quorum
	speaks   int
	status   contract.Status // see statusOf
	statusAt int
	voter
	syncMode
	admission
	table
	tried     replication.Epoch // the highest one that was written, or should have been
	overtakes []Time            // see checkOvertake

	gens      uint64
	outs, ins [contract.MaxPeers]*link // by node
	links     []*link                  // all that have an open end here
}

// syncMode is what a process has only in sync mode.
type syncMode struct {
	store store

	// For the checks.
	contacts          contacts
	following         following
	restored          restoredTable
	hasMerged         bool
	needlessTakeovers int // at most
}

// initSync returns the stored table, or nil if the process stores none.
func (p *process) initSync(cfg *cluster.Config) *cluster.Saved {
	n := p.n
	cfg.Durability = p.durability
	if !p.stores() {
		return nil
	}
	if n.bootOrigin == nil {
		n.bootOrigin = new(p.origin - p.begun)
	}
	p.origin = *n.bootOrigin + p.begun
	return p.openStore(cfg)
}

func (n *node) start() {
	s := n.s
	n.starts++
	p := &process{
		s: s, n: n, incompatible: n.incompatible, incarnation: s.rng.Uint64() | 1, begun: s.now, origin: s.between(time.Second, time.Hour),
	}
	n.proc = p
	n.restarting = false
	s.shake(n.id)
	known := n.disk.epoch
	s.logf("n%d: process %d starts, epoch on disk %v", n.id, n.starts, known)
	p.tried = known
	n.old = n.old && !(s.plan.upgrading && n.starts > 1 && s.chance(0.5))
	p.speaks = n.speaks()
	n.storesNothing = n.storesNothing && !(n.starts > 1 && !s.plan.scripted && s.chance(0.6))
	p.durability = n.durability()
	p.initAdmission()
	p.initTable()
	cfg := cluster.Config{
		Self: uint8(n.id), Peers: n.peers, Incarnation: p.incarnation,
		Heartbeat: heartbeat, FailureTimeout: n.failureTimeout, StartupTimeout: s.plan.startupTimeout, StopTimeout: 10 * time.Second,
		FailbackDelay: s.plan.failback,
		SyncTimeout:   time.Second,
		Known:         known, MaxVersion: p.speaks,
		KeepLog: s.plan.keepLog, KeepFinished: s.plan.keepFinished,
	}
	for id := 0; n.peers == nil && id < len(s.nodes); id++ {
		cfg.Peers = append(cfg.Peers, contract.Peer{ID: uint8(id), Addr: address(id)})
	}
	p.peers = cfg.Peers
	if known != (replication.Epoch{}) {
		cfg.Version = n.version // the epoch file has it
	}
	saved := p.initSync(&cfg)
	p.initClock(&cfg)
	if s.plan.quorum {
		p.member = p.newVoter(cfg)
	} else {
		p.priority = cluster.New(cfg, p, p, p.clock())
		p.member = p.priority
	}
	if p.stores() {
		p.n.must(p.priority.Restore(saved, p.clock, inTwoParts))
		s.noteRestored(p)
		p.store.kick()
	}
	if n.disk.volume.size > 0 {
		p.measureRegularly()
	}
	p.passed()
	p.tick()
}

// durability is that of the next process of the node.
func (n *node) durability() contract.Durability {
	switch plan := &n.s.plan; {
	case plan.quorum:
		return contract.Quorum
	case plan.sync && plan.forgets:
		return contract.Standbys
	case plan.sync && !n.storesNothing:
		return contract.Disk
	}
	return contract.Memory
}

// stores reports whether the process stores its table as sync mode does.
func (p *process) stores() bool { return p.durability == contract.Disk }

func (n *node) speaks() int {
	if n.old {
		return versions.Oldest
	}
	return versions.Newest + 1 // the next release, so that the version has somewhere to rise
}

func address(id int) string { return "n" + strconv.Itoa(id) + ":1" }

// nodeAt is the id of the node with the address.
func nodeAt(addr string) int { return int(addr[1] - '0') }

func (p *process) active() bool { return p.member.Role() == contract.Active }

// position is that of the table, without a quorum.
func (p *process) position() replication.Position {
	if p.n.foreign {
		return replication.Position{}
	}
	return p.priority.Position()
}

// clock is the process's monotonic clock.
func (p *process) clock() Time { return p.origin + p.s.now - p.begun }

// deliver makes something happen in the process: now, or when it wakes, or
// never.
func (p *process) deliver(f func()) {
	switch {
	case p.dead:
	case p.paused:
		p.backlog = append(p.backlog, f)
	default:
		f()
		p.passed()
	}
}

// passed is due after each call of the member. It passes on what package clusterloop tells a real node then.
func (p *process) passed() {
	p.noteVersion()
	if p.stores() {
		p.store.noteChanges()
		p.admit.DiskFull.Store(p.priority.LacksSpace())
	}
	if p.priority != nil {
		p.history.NoteSplit(p.Now(), p.priority.MayBeSplit())
	} else {
		p.admit.DiskFull.Store(p.quorum.MajorityLacksSpace())
	}
}

func (p *process) tick() {
	if p.ticking = !p.dead && !p.paused; !p.ticking {
		return
	}
	p.s.after(heartbeat/4-p.s.between(0, 5*time.Millisecond), p.tick)
	if p.stores() {
		p.store.report()
	}
	p.member.Tick(p.clock())
	p.wantEpoch()
	p.passed()
}

func (p *process) wantEpoch() {
	if p.alloc == nil || p.dead {
		return
	}
	select {
	case <-p.alloc.Want():
		p.s.count("tokens run out: next epoch wanted")
		p.member.WantEpoch(p.clock())
	default:
	}
}

// pause stops the process for a time, as a debugger or a suspended machine
// does.
func (p *process) pause(d Time) { p.stall(d, false) }

func (p *process) stall(d Time, again bool) {
	s := p.s
	if p.dead || p.paused {
		return
	}
	s.logf("n%d: paused for %v", p.n.id, d)
	p.paused, p.pausedAt = true, s.now
	p.pausedAgain = again
	s.ages.delayed(s.now + d)
	p.shakeByPause()
	s.after(d, p.wake)
}

func (p *process) shakeByPause() {
	faultAt := p.s.standstill.faultAt
	p.s.shake(p.n.id)
	if p.pausedAgain {
		p.s.standstill.faultAt = faultAt
	}
}

func (p *process) wake() {
	if p.dead || !p.paused {
		return
	}
	p.s.logf("n%d: wakes, %d events wait", p.n.id, len(p.backlog))
	p.paused, p.wokeAt = false, p.s.now
	if p.s.now-p.pausedAt > failureTimeout/2 {
		p.longPauseAt = p.s.now
	}
	p.shakeByPause()
	if p.s.breaks(pauseUnnoticed) {
		for at := p.clock() - (p.s.now - p.pausedAt); at < p.clock() && !p.dead; at += heartbeat / 4 {
			p.member.Tick(at)
		}
	}
	if p.ticking {
		p.member.Tick(p.clock())
	} else {
		p.tick()
	}
	backlog := p.backlog
	p.backlog = nil
	for _, f := range backlog {
		p.deliver(f)
	}
}

// stop asks the process to end, as SIGTERM does.
func (p *process) stop() {
	if p.dead || p.stopping {
		return
	}
	p.stopping = true
	p.s.logf("n%d: told to stop", p.n.id)
	p.s.shake(p.n.id)
	p.deliver(func() {
		p.told = true
		p.member.Stop(p.clock())
	})
}

// end ends the process. Resets tell its peers and clients, unless they are
// lost.
func (p *process) end(why string, lost func() bool) {
	if p.dead {
		return
	}
	s := p.s
	s.logf("n%d: process ends: %s", p.n.id, why)
	s.shake(p.n.id)
	if p.stores() {
		p.store.interrupt()
		s.noteLastTable(p)
	}
	s.checkEnd(p)
	for _, l := range p.links {
		if l.a == p {
			l.closeA(lost(), s.closesInOrder())
		}
		if l.b == p {
			l.closeB(lost(), s.closesInOrder())
		}
	}
	for _, c := range p.sessionList {
		c.closeAtNode(lost())
	}
	if p.interrupt != nil {
		p.interrupt()
	}
	p.dead, p.endedAt = true, s.now
	p.n.disk.crash()
	p.n.proc, p.n.downAt = nil, s.now
}

// closesInOrder reports whether a link of a process that ends is closed in good order. With unread bytes the link is
// reset instead, and a reset doesn't tell the peer that the process has ended. A script must not depend on that chance.
func (s *Sim) closesInOrder() bool { return s.chance(0.9) || s.plan.scripted }

// Now and what follows make process a cluster.Environment; see table.go for
// the rest of contract.Table.
func (p *process) Now() locktable.Time { return locktable.Time(p.clock()) }

func (p *process) Dial(peer uint8, _ string) { p.dial(int(peer)) }

func (p *process) Cut(peer uint8) {
	p.s.logf("n%d: cuts the links with n%d", p.n.id, peer)
	if l := p.outs[peer]; l != nil {
		l.closeA(false, false)
	}
	if l := p.ins[peer]; l != nil {
		l.closeB(false, false)
	}
}

// Ban is for a second process with the id of an older one. There is none.
func (p *process) Ban(incarnation uint64) {
	for _, n := range p.s.nodes {
		if n.proc != nil && n.proc.incarnation == incarnation {
			p.s.fail("n%d takes n%d for two processes", p.n.id, n.id)
		}
	}
	p.s.count("banned: a process that has ended")
}

func (p *process) Send(peer uint8, payload []byte) {
	p.s.checkProgress(p)
	if p.quorum != nil {
		p.noteVote(payload)
		p.noteMembers()
	}
	if l := p.outs[peer]; l != nil && l.aUp {
		l.send(payload)
	}
}

func (p *process) Kick(peer uint8) {
	if l := p.ins[peer]; l != nil && l.bUp && !l.kicked {
		l.kicked, l.dueSince = true, p.s.now
		// Later, as the member must not be called back.
		p.s.after(0, func() { l.b.deliver(l.pump) })
	}
}

func (p *process) StoreEpoch(e replication.Epoch) {
	// The file never goes back.
	if p.tried.Less(e) {
		p.tried = e
	}
	p.n.disk.write(p.tried, func(err error) {
		p.deliver(func() { p.priority.StoredEpoch(p.clock(), e, err) })
	})
}

func (p *process) TakeEpoch(op uint64, above uint32, fromClock bool) {
	s := p.s
	clock := p.epochTime()
	c, err := fencing.Choose(max(above, p.tried.N), clock)
	if err != nil {
		s.fail("no epoch is left: %v", err)
	}
	if fromClock && !c.FromClock {
		s.after(0, func() { p.deliver(func() { p.member.TookEpoch(p.clock(), op, replication.Epoch{}, 0, nil) }) })
		return
	}
	if s.plan.fewTokens {
		c.Start = 1<<28 - 1 - uint32(s.rng.IntN(60))
	}
	e := replication.Epoch{N: c.Epoch, Node: uint8(p.n.id)}
	if s.breaks(tokenReuse) && p.n.disk.epoch.N > 0 {
		e.N = p.n.disk.epoch.N
	}
	if s.breaks(neverEmpty) && p.position() == (replication.Position{}) {
		return
	}
	p.tried, p.n.taken = e, max(p.n.taken, e.N)
	p.n.takenAt = max(p.n.takenAt, Time(e.N)*time.Second, clock.Sub(fencing.Origin))
	s.logf("n%d: takes epoch %v, start %d", p.n.id, e, c.Start)
	if s.breaks(earlyEpoch) {
		p.n.disk.write(e, func(error) {})
		s.after(0, func() { p.deliver(func() { p.member.TookEpoch(p.clock(), op, e, c.Start, nil) }) })
		return
	}
	p.n.disk.write(e, func(err error) {
		p.deliver(func() { p.member.TookEpoch(p.clock(), op, e, c.Start, err) })
	})
}

func (p *process) Log(level slog.Level, text string, attrs []slog.Attr) {
	p.s.count(text)
	p.s.checkForeign(p, text)
	p.s.checkProgress(p)
	switch text {
	case "changes don't commit: leaving the role to the other nodes":
		p.asideUntil = p.s.now + attrs[0].Value.Duration()
	case "another node is active too: merging its lock table", "a standby may have locks that this node lacks: merging its lock table":
		p.merges, p.mergeBegan, p.hasMerged = true, p.s.now, true
		p.s.noteMerge()
		p.s.disturbMerge()
	case "another node is active too: sending it the changes of this one":
		p.mergeBegan = p.s.now
		p.needlessTakeovers++
		p.s.noteLapsed(p)
	case "merged another active node's lock table", "merged a standby's lock table", "merge interrupted":
		p.merges = false
		p.s.checkMergeLevel(level, attrs)
		p.s.allowTakeover(false)
		p.s.allowance += p.s.now - max(p.mergeBegan, p.wokeAt) // the table was on its way
		other := p.s.nodes[attrs[0].Value.Int64()].proc
		if text == "merge interrupted" || other == nil || !p.s.linked(p, other) {
			p.failedMerges++
		}
		if text != "merged a standby's lock table" || other == nil || p.term.epoch.Less(other.position().Term) {
			p.s.noteRivalTerm(p)
		}
		if text == "merged a standby's lock table" && other != nil {
			p.s.noteMerged(other)
			p.s.checkOldTable(p, other)
		}
	case "stored a new epoch for fencing tokens":
		if p.priority != nil && attrs[1].Value.String() == "another node knows a higher epoch" {
			p.s.checkOvertake(p)
		}
	case "this node is no longer active":
		p.s.noteStepDown(attrs)
		if slices.ContainsFunc(attrs, func(a slog.Attr) bool { return a.Key == "successor" }) {
			p.s.noteEndOfSplit(p)
		}
	case "log replaced by that of the active node":
		p.logReplaced = p.term != nil
	case "writing a snapshot":
		p.beginsSnapshot(attrs[0].Value.Bool())
	case "snapshot written":
		p.endsSnapshot(attrs)
	case "lock table restored from a snapshot":
		p.checkRestored(attrs)
	case "discarded an outdated log":
		p.s.checkDamaged(p.n, "discards")
	case "joining again with an empty log":
		p.s.checkRemoved(p)
	}
	for _, a := range attrs {
		if a.Key == "reason" {
			p.s.count(text + ": " + a.Value.String())
			p.s.checkBlame(p, a.Value.String())
		}
	}
	if p.s.log.on {
		line := fmt.Sprintf("n%d: %v %s", p.n.id, level, text)
		for _, a := range attrs {
			line += fmt.Sprintf(" %s=%v", a.Key, a.Value)
		}
		p.s.logf("%s", line)
	}
}

func (p *process) Fail(reason string) {
	p.s.fail("n%d gives up: %s", p.n.id, reason)
}

// Done lets the process end, once its last answers are on their way.
func (p *process) Done() {
	if p.done {
		return
	}
	p.done = true
	p.s.logf("n%d: done", p.n.id)
	p.s.count("graceful ends")
	endsWithin := 20 * time.Millisecond
	if p.quorum != nil && p.mode == contract.Ending {
		endsWithin = time.Second // it waits for its last commit
	}
	p.s.after(p.s.between(0, endsWithin), func() {
		p.deliver(func() {
			if p.stores() {
				p.store.close()
			}
			p.end("it has handed over", func() bool { return false })
		})
	})
}
