package sim

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// fault is a kind of fault. Each can be drawn many times in a run.
type fault struct {
	name string
	do   func(s *Sim)
}

var faults []fault

func init() {
	faults = []fault{
		{"crash", (*Sim).faultCrash},
		{"quick-restart", (*Sim).faultQuickRestart},
		{"disk-loss", (*Sim).faultDiskLoss},
		{"pause", (*Sim).faultPause},
		{"one-way", (*Sim).faultOneWay},
		{"two-way", (*Sim).faultTwoWay},
		{"partition", (*Sim).faultPartition},
		{"isolate", (*Sim).faultIsolate},
		{"reset", (*Sim).faultReset},
		{"disk", (*Sim).faultDisk},
		{"stop", (*Sim).faultStop},
		{"stop-crash", (*Sim).faultStopCrash},
		{"rolling", (*Sim).faultRolling},
		{"slow-link", (*Sim).faultSlowLink},
		{"flap", (*Sim).faultFlap},
		{"host-down", (*Sim).faultHostDown},
		{"all-down", (*Sim).faultAllDown},
		{"clock", (*Sim).faultClock},
		{"client-cut", (*Sim).faultClientCut},
		{"client-reset", (*Sim).faultClientReset},
		{"client-pause", (*Sim).faultClientPause},
		{"client-freeze", (*Sim).faultClientFreeze},
		{"hiccup", (*Sim).faultHiccup},
		{"break", (*Sim).faultBreak},
		{"incompatible", (*Sim).faultIncompatible},
		{"firewall", (*Sim).faultFirewall},
		{"handoff", (*Sim).faultHandoff},
		{"reload", (*Sim).faultReload},
		{"full", (*Sim).faultFull},
		{"late-network", (*Sim).faultLateNetwork},
		{"slow-clock", (*Sim).faultSlowClock},
		{"exit", (*Sim).faultExit},
		{"soft-break", (*Sim).faultSoftBreak},
		{"absence", (*Sim).faultAbsence},
		{"short-stalls", (*Sim).faultShortStalls},
		{"long-stalls", (*Sim).faultLongStalls},
		{"packet-loss", (*Sim).faultPacketLoss},
		{"list", (*Sim).faultList},
		{shutOutFault, (*Sim).faultShutOut},
	}
	faults = slices.Concat(faults, quorumFaults, syncFaults)
}

// FaultKinds are the names of all kinds of faults.
func FaultKinds() (names []string) {
	for _, f := range faults {
		names = append(names, f.name)
	}
	return names
}

// chaos lets one thing after the other go wrong.
func (s *Sim) chaos() {
	s.run(s.between(0, s.plan.startSpread+2*time.Second))
	for s.now < s.plan.chaos {
		if s.chance(0.5) {
			s.rush()
		}
		s.oneFault()
		gap := s.between(s.plan.gap/2, s.plan.gap*3/2)
		if s.chance(s.plan.hurry) {
			gap = s.between(0, 400*time.Millisecond)
		}
		s.run(min(gap, max(0, s.plan.chaos-s.now)))
		s.run(max(0, s.noFaultsUntil-s.now))
	}
}

// rush has the clients begin their next calls now, so that a fault meets changes on their way.
func (s *Sim) rush() {
	for _, c := range s.clients {
		if !c.paused {
			c.next = s.now
			c.act()
		}
	}
	s.run(s.between(0, 5*s.plan.latency+2*time.Millisecond))
}

// disturbMerge may let something go wrong during a merge that begins. The tables here are so
// small that chance alone would hardly ever hit one.
func (s *Sim) disturbMerge() {
	if s.now >= s.noFaultsUntil && s.chance(0.5) {
		s.later(s.between(0, 6*s.plan.latency), s.oneFault)
	}
}

// oneFault draws one of the kinds of faults that the run has.
func (s *Sim) oneFault() {
	sum := 0
	for _, w := range s.plan.weights {
		sum += w
	}
	if sum == 0 {
		return
	}
	at := s.rng.IntN(sum)
	for i, w := range s.plan.weights {
		if at -= w; at < 0 {
			s.logf("fault: %s", faults[i].name)
			s.count("fault: " + faults[i].name)
			faults[i].do(s)
			break
		}
	}
}

// later does something in the course of a fault, unless the faults are over.
func (s *Sim) later(d Time, f func()) {
	s.after(d, func() {
		if !s.quiet {
			f()
		}
	})
}

// active is the node of highest priority that says it is active, nil if there is none.
func (s *Sim) active() *node {
	for _, n := range s.nodes {
		if n.proc != nil && n.proc.active() {
			return n
		}
	}
	return nil
}

// victim draws a node, often the active one.
func (s *Sim) victim() *node {
	if s.chance(0.5) {
		if n := s.active(); n != nil {
			return n
		}
	}
	return s.nodes[s.rng.IntN(len(s.nodes))]
}

// another draws another node, if there is one.
func (s *Sim) another(n *node) *node {
	return s.nodes[(n.id+1+s.rng.IntN(max(1, len(s.nodes)-1)))%len(s.nodes)]
}

// lostResets decides for each reset of an ending process whether it is lost.
func (s *Sim) lostResets() func() bool {
	all := s.chance(s.plan.lostResets)
	return func() bool { return all && s.chance(0.8) }
}

// crash kills the process of a node, and reports whether there was one. The disk may lose power too.
func (s *Sim) crash(n *node) bool {
	if n.proc == nil {
		return false
	}
	n.proc.end("killed", s.lostResets())
	if s.chance(0.5) {
		n.losePower()
	}
	return true
}

// losePower is a power cut of a machine on which no process runs any more.
func (n *node) losePower() {
	n.disk.files.Crash(n.s.rng)
	n.boot++
	n.bootOrigin = nil
}

// kill ends the process of a node. No reset is lost, and the disk keeps its power.
func (n *node) kill() { n.proc.end("killed", func() bool { return false }) }

// restart starts a node's next process after a time.
func (s *Sim) restart(n *node, d Time) {
	if n.restarting || n.proc != nil || n.removed {
		return
	}
	n.restarting = true
	s.after(d, func() {
		if n.proc == nil && n.restarting {
			n.start()
		}
	})
}

func (s *Sim) anyTime() Time {
	return pick(s, s.between(10*time.Millisecond, 300*time.Millisecond), s.between(300*time.Millisecond, 2*time.Second), s.between(2*time.Second, 6*time.Second))
}

func (s *Sim) faultCrash() {
	n := s.victim()
	s.crash(n)
	s.restart(n, s.anyTime())
}

func (s *Sim) faultQuickRestart() {
	n := s.victim()
	if s.crash(n) {
		s.restart(n, s.between(10*time.Millisecond, 300*time.Millisecond))
	}
}

// faultDiskLoss is a restart with an empty disk, often within the same second.
func (s *Sim) faultDiskLoss() {
	n := s.victim()
	if s.plan.quorum {
		s.wipe(n)
	} else if s.crash(n) {
		n.loseDisk()
		s.restart(n, pick(s, s.between(10*time.Millisecond, 300*time.Millisecond), s.anyTime()))
	}
}

func (s *Sim) faultPause() {
	n := s.victim()
	d := pick(s,
		s.between(failureTimeout*7/10, failureTimeout*13/10), s.between(failureTimeout*7/10, failureTimeout*13/10),
		s.between(failureTimeout/4, failureTimeout*7/10), s.between(failureTimeout*13/10, 5*failureTimeout))
	if n.proc != nil {
		n.proc.pause(d)
	}
}

// faultHiccup is a pause that is too short to be noticed.
func (s *Sim) faultHiccup() {
	if n := s.victim(); n.proc != nil {
		n.proc.pause(s.between(20*time.Millisecond, heartbeat))
	}
}

// cut cuts a direction between two hosts for a time.
func (s *Sim) cut(from, to int, d Time) {
	s.net.block(from, to)
	s.cutBegins(from, to)
	s.after(d, func() {
		s.net.unblock(from, to)
		s.cutEnds(from, to)
	})
}

func (s *Sim) cutTime() Time {
	return pick(s, s.between(100*time.Millisecond, 900*time.Millisecond), s.between(700*time.Millisecond, 1500*time.Millisecond), s.between(1500*time.Millisecond, s.plan.longCut))
}

func (s *Sim) faultOneWay() {
	a := s.victim()
	b := s.another(a)
	if s.chance(0.5) {
		a, b = b, a
	}
	d := s.cutTime()
	s.logf("cut n%d > n%d for %v", a.id, b.id, d)
	s.cut(a.id, b.id, d)
}

func (s *Sim) faultTwoWay() {
	a := s.victim()
	b := s.another(a)
	d := s.cutTime()
	s.logf("cut n%d - n%d for %v", a.id, b.id, d)
	s.cut(a.id, b.id, d)
	s.cut(b.id, a.id, d)
}

// faultPartition puts nodes and clients into groups that do not reach each
// other.
func (s *Sim) faultPartition() {
	groups := 2
	if len(s.nodes) > 2 && s.chance(0.35) {
		groups = 3
	}
	d := s.cutTime()
	of := make([]int, s.net.hosts)
	for i := range of {
		of[i] = s.rng.IntN(groups)
	}
	free := s.chance(0.5) // clients reach all
	for i := range of {
		for j := range of {
			if of[i] != of[j] && !(free && (i >= len(s.nodes) || j >= len(s.nodes))) && i < s.net.hosts-1 && j < s.net.hosts-1 {
				s.cut(i, j, d)
			}
		}
	}
	s.logf("partition %v for %v", of, d)
}

// faultIsolate cuts a node from all others, but not from clients.
func (s *Sim) faultIsolate() { s.isolate(s.victim()) }

func (s *Sim) isolate(n *node) {
	d := s.cutTime()
	in, out := s.chance(0.8), s.chance(0.8)
	s.logf("n%d is isolated for %v: in %v, out %v", n.id, d, in, out)
	for _, o := range s.nodes {
		if o == n {
			continue
		}
		if in {
			s.cut(o.id, n.id, d)
		}
		if out {
			s.cut(n.id, o.id, d)
		}
	}
}

// faultReset resets the connections of a pair.
func (s *Sim) faultReset() {
	a := s.victim()
	b := s.another(a)
	if a.proc == nil {
		return
	}
	s.logf("links of n%d and n%d are reset", a.id, b.id)
	s.disturb(uint(1<<a.id|1<<b.id), false)
	if l := a.proc.outs[b.id]; l != nil && l.b != nil { // else there is none yet
		l.fwd.reset(false, l.resetB)
		l.resetA()
	}
	if l := a.proc.ins[b.id]; l != nil && s.chance(0.7) {
		l.back.reset(s.chance(0.2), l.resetA)
		l.resetB()
	}
}

func (s *Sim) faultDisk() {
	n := s.victim()
	d := s.now + s.between(500*time.Millisecond, 4*time.Second)
	s.disturbFor(n.id, d, false)
	if s.chance(0.5) {
		s.logf("the disk of n%d fails until %v", n.id, d)
		n.disk.badUntil = d
	} else {
		s.logf("the disk of n%d is slow until %v", n.id, d)
		n.disk.slowUntil = d
	}
}

func (s *Sim) faultStop() {
	n := s.victim()
	if n.proc == nil {
		return
	}
	n.proc.stop()
	s.awaitEnd(n, n.proc, s.anyTime())
}

// awaitEnd restarts a node some time after its process has ended, and kills
// it if that takes too long.
func (s *Sim) awaitEnd(n *node, p *process, d Time) {
	waited := Time(0)
	var look func()
	look = func() {
		switch {
		case p.dead:
			s.restart(n, d)
		case waited > 15*time.Second:
			s.fail("n%d does not end", n.id)
		default:
			if !p.paused {
				waited += 50 * time.Millisecond
			}
			s.after(50*time.Millisecond, look)
		}
	}
	look()
}

// faultStopCrash is the death of the successor right after, or in, a handoff.
func (s *Sim) faultStopCrash() {
	n := s.active()
	if n == nil {
		return
	}
	n.proc.stop()
	s.awaitEnd(n, n.proc, s.anyTime())
	s.later(s.between(0, 250*time.Millisecond), func() {
		v := s.another(n)
		if a := s.active(); a != nil && a != n {
			v = a
		}
		s.crash(v)
		s.restart(v, s.anyTime())
	})
}

func (s *Sim) faultRolling() {
	order := s.rng.Perm(len(s.nodes))
	gap := s.between(200*time.Millisecond, 2*time.Second)
	var next func(i int)
	next = func(i int) {
		if i == len(order) || s.quiet {
			return
		}
		n := s.nodes[order[i]]
		if n.proc != nil {
			n.proc.stop()
			s.awaitEnd(n, n.proc, s.between(10*time.Millisecond, time.Second))
		}
		s.after(gap, func() { next(i + 1) })
	}
	next(0)
}

func (s *Sim) faultSlowLink() {
	a := s.victim()
	b := s.another(a)
	if s.chance(0.3) {
		a, b = b, a
	}
	until := s.now + s.between(time.Second, 6*time.Second)
	s.logf("n%d > n%d is slow until %v", a.id, b.id, until)
	s.slow[a.id*len(s.nodes)+b.id] = until
	s.ages.delayed(until)
	// Heartbeats wait behind the data. On the slowest link that is as bad as a cut.
	s.disturbFor(b.id, until, s.plan.slowBandwidth <= 1<<10)
}

// faultFlap repeats one fault on one node.
func (s *Sim) faultFlap() {
	n := s.victim()
	o := s.another(n)
	kind := s.rng.IntN(4)
	gap := s.between(20*time.Millisecond, 700*time.Millisecond)
	for i := range 3 + s.rng.IntN(4) {
		s.later(Time(i)*gap, func() {
			switch kind {
			case 0:
				if s.crash(n) {
					s.restart(n, s.between(5*time.Millisecond, gap))
				}
			case 1:
				if n.proc != nil {
					n.proc.pause(s.between(gap/4, gap))
				}
			case 2:
				s.cut(n.id, o.id, s.between(gap/4, gap))
			case 3:
				d := s.between(gap/4, gap)
				s.cut(n.id, o.id, d)
				s.cut(o.id, n.id, d)
			}
		})
	}
}

// cutOff cuts a node from all nodes and clients.
func (s *Sim) cutOff(n *node, d Time) {
	for h := range s.net.hosts {
		if h != n.id {
			s.cut(h, n.id, d)
			s.cut(n.id, h, d)
		}
	}
}

// faultHostDown is a machine without power: it does not even refuse connections.
func (s *Sim) faultHostDown() {
	n := s.victim()
	if n.proc != nil {
		s.hostDown(n, s.anyTime())
	}
}

func (s *Sim) hostDown(n *node, d Time) {
	s.logf("the host of n%d is down for %v", n.id, d)
	s.cutOff(n, d)
	n.proc.end("the power is off", func() bool { return true })
	n.losePower()
	s.restart(n, d+s.between(0, 200*time.Millisecond))
}

func (s *Sim) faultAllDown() {
	for _, n := range s.nodes {
		s.crash(n)
		n.losePower()
		if !s.plan.quorum && s.chance(0.1) {
			n.loseDisk()
		}
		s.restart(n, pick(s, s.between(0, 300*time.Millisecond), s.between(0, 3*time.Second)))
	}
}

// faultClock sets the clock of a node.
func (s *Sim) faultClock() {
	n := s.victim()
	offset := s.drawOffset()
	if s.losesDisks() {
		// Only the clock keeps the epochs of a node without a disk rising.
		offset = max(offset, n.clockOffset)
	}
	n.clockOffset = offset
	s.logf("the clock of n%d is %v off", n.id, n.clockOffset)
}

// losesDisks reports whether disks are lost in this run.
func (s *Sim) losesDisks() bool { return s.hasFault("disk-loss") || s.hasFault("all-down") }

// hasFault reports whether the run has a kind of fault.
func (s *Sim) hasFault(name string) bool {
	for i, w := range s.plan.weights {
		if w > 0 && faults[i].name == name {
			return true
		}
	}
	return false
}

func (s *Sim) someClient() *client { return s.clients[s.rng.IntN(s.plan.clients)] }

func (s *Sim) faultClientCut() {
	c, n := s.someClient(), s.victim()
	d := s.cutTime()
	s.logf("cut c%d - n%d for %v", c.id, n.id, d)
	if s.chance(0.8) {
		s.cut(c.host, n.id, d)
	}
	if s.chance(0.8) {
		s.cut(n.id, c.host, d)
	}
}

func (s *Sim) faultClientReset() {
	for range 1 + s.rng.IntN(4) {
		c := s.someClient()
		if x := c.sessions[s.victim().id]; x != nil && x.connected {
			s.logf("c%d - n%d is reset", c.id, x.n.id)
			if s.chance(0.5) {
				x.closeAtClient()
			} else {
				x.lostAtNode()
				x.down.reset(false, x.lostAtClient)
			}
		}
	}
}

func (s *Sim) faultClientPause() {
	s.someClient().pause(s.between(500*time.Millisecond, 6*time.Second))
}

// faultIncompatible restarts a node with settings that allow no link with the others,
// and some time later with the right ones.
func (s *Sim) faultIncompatible() {
	n := s.victim()
	if !s.crash(n) {
		return
	}
	n.incompatible = true
	s.restart(n, s.between(10*time.Millisecond, time.Second))
	s.after(s.between(time.Second, 6*time.Second), func() {
		n.incompatible = false
		if n.proc != nil && n.proc.incompatible && s.crash(n) {
			s.restart(n, s.anyTime())
		}
	})
}

// faultFirewall puts a firewall between two nodes for a time. It answers with resets,
// as a machine does after its process has ended.
func (s *Sim) faultFirewall() {
	a := s.victim()
	b := s.another(a)
	d := s.cutTime()
	s.logf("a firewall between n%d and n%d for %v", a.id, b.id, d)
	for _, way := range [][2]*node{{a, b}, {b, a}} {
		from, to := way[0], way[1]
		s.cut(from.id, to.id, d)
		s.refused[from.id*s.plan.nodes+to.id] = s.now + d
		if from.proc == nil {
			continue
		}
		if l := from.proc.outs[to.id]; l != nil && l.b != nil {
			l.resetA()
			l.resetB()
		}
	}
}

// faultBreak has an operator break a lock at the active node, some with an old
// token.
func (s *Sim) faultBreak() {
	n := s.active()
	if n == nil {
		return
	}
	p := n.proc
	sh := p.shards[s.rng.IntN(shardCount)]
	var held []locktable.Holding
	for l, more := sh.admit.Table.List(), true; more; {
		more = l.Next(1, func(h *locktable.Holding) {
			h.Key = slices.Clone(h.Key)
			held = append(held, *h)
		})
	}
	if len(held) == 0 {
		return
	}
	h := held[s.rng.IntN(len(held))]
	if s.chance(0.1) {
		h.Token--
	}
	s.breakLock(sh, h.Key, h.Token)
}

func (s *Sim) breakLock(sh *shard, key []byte, token uint64) {
	p := sh.p
	p.deliver(func() {
		holder, next, ok := sh.admit.Break(p.Now(), key, token, "")
		if ok && holder == token {
			s.logf("n%d: %s is broken, %d after %d", p.n.id, key, next, holder)
			s.count("locks broken")
			s.broken[holder] = true
		}
		sh.Settle()
		sh.arm()
		p.kick()
	})
}
