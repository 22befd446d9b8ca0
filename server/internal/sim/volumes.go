package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
)

// In quorum mode the nodes have volumes of different sizes. The cluster must refuse new locks when no majority has
// room for them, and only then (quorum.md 6).

const (
	// A process measures its volume as a real one does: each second, and when its log has shrunk or grown much.
	measureEvery, measureAfter = time.Second, 4 << 10
	// noticeWithin is how long a measurement and its heartbeat take at most, in a cluster that is well.
	noticeWithin = 2 * measureEvery

	smallestVolume, largestVolume = 256 << 10, 1 << 30
	// longestRow is more than any row of a snapshot has, and finishedRow the same for a finished request.
	longestRow, finishedRow = 400, 32
)

// volume is the space of a node's log.
type volume struct {
	size     int // 0: it has no limit, and nobody measures it
	measured int // the size of the log at the last measurement

	freesAfter Time // a removed file takes its space for so long
	unfreed    int  // the bytes of such files

	crowds       int // so many other programs take all free space. They give the log what it needs.
	crowdedSince Time
	tightUntil   Time // other nodes may take it for short of space until then
}

// drawVolume gives half of the nodes a volume that a leak can fill.
func (s *Sim) drawVolume() volume {
	if !s.plan.quorum || s.plan.scripted {
		return volume{}
	}
	return volume{size: pick(s, smallestVolume, smallestVolume*3/2, largestVolume, largestVolume), freesAfter: 100 * time.Millisecond}
}

func (p *process) measureRegularly() {
	p.measure()
	p.s.after(measureEvery, func() { p.deliver(p.measureRegularly) })
}

func (p *process) measure() {
	v := &p.n.disk.volume
	v.measured = int(p.wal.Size())
	free := max(0, v.size-v.measured-v.unfreed)
	removed := p.removed.Measure(p.clock(), int64(v.measured), int64(free))
	if v.crowds > 0 {
		p.quorum.SetSpace(p.clock(), 1<<20, 1<<10)
	} else {
		p.quorum.SetSpace(p.clock(), v.measured+int(removed), free)
	}
	p.s.logf("n%d: its log has %d of %d bytes, and its table %.2f of what fits", p.n.id, v.measured, v.size, p.quorum.Fill())
	p.s.noteTightVolumes(p)
}

// freeLater takes by how many bytes a write has shrunk the log. Their space comes back late, also if the process ends.
func (p *process) freeLater(bytes int) {
	v := &p.n.disk.volume
	if bytes > 0 && v.freesAfter > 0 {
		v.unfreed += bytes
		p.s.after(v.freesAfter, func() { v.unfreed -= bytes })
	}
}

func (p *process) measureIfOutdated() {
	v := &p.n.disk.volume
	grown := int(p.wal.Size()) - v.measured
	if v.size > 0 && (grown < 0 || grown >= measureAfter) {
		p.measure()
	}
}

// overflows ends the process if its log has outgrown its volume. An operator then enlarges the volume.
func (p *process) overflows() bool {
	s, v := p.s, &p.n.disk.volume
	if v.size == 0 || int(p.wal.Size()) <= v.size {
		return false
	}
	if !s.mostNodes(func(n *node) bool { return n.disk.volume.size > v.size }) {
		s.fail("the log of n%d overflows its volume of %d bytes, and no majority has larger ones", p.n.id, v.size)
	}
	s.count("volumes of a minority overflow")
	p.n.kill()
	v.size = largestVolume
	s.restart(p.n, s.anyTime())
	return true
}

func (s *Sim) mostNodes(are func(*node) bool) bool {
	count := 0
	for _, n := range s.nodes {
		if are(n) {
			count++
		}
	}
	return count > len(s.nodes)/2
}

// faultCrowdedVolumes lets other programs fill the volumes of some nodes for a time.
func (s *Sim) faultCrowdedVolumes() {
	for range 1 + s.rng.IntN(len(s.nodes)) {
		v := &s.victim().disk.volume
		if v.crowds == 0 {
			v.crowdedSince = s.now
		}
		v.crowds++
		lasts := s.between(200*time.Millisecond, 5*time.Second)
		v.tightUntil = max(v.tightUntil, s.now+lasts+noticeWithin)
		s.after(lasts, func() { v.crowds-- })
	}
}

// faultLeak is a client that takes more locks than a small volume has room for, and leaves them to their leases.
func (s *Sim) faultLeak() {
	const locks, pace, lease = 300, 4 * time.Millisecond, 2 * time.Second
	if s.now < s.agreed.leakUntil {
		return
	}
	s.agreed.leakUntil = s.now + locks*pace + 3*lease // large tables make a run slow
	for i := range locks {
		s.later(Time(i)*pace, func() {
			n := s.active()
			if n != nil && n.proc.mode == contract.Serve {
				n.ask(request{op: protocol.OpAcquire, key: fmt.Sprintf("%0250d", len(s.requests)), wait: protocol.NoQueue, lease: lease})
			}
		})
	}
}

// noteTightVolumes notes which volumes the process could take for too small, with a wide margin.
func (s *Sim) noteTightVolumes(p *process) {
	table := 0
	for _, sh := range p.shards {
		t := sh.admit.Table
		table += (t.Grants()+t.Waiting())*longestRow + t.Finished()*finishedRow
	}
	for _, n := range s.nodes {
		v := &n.disk.volume
		if v.size > 0 && (8*table > v.size || v.measured+v.unfreed > v.size*2/3) {
			v.tightUntil = max(v.tightUntil, s.now+noticeWithin)
		}
	}
}

// checkSpace is called by the monitor. A node that is away counts for no majority, so all must have been well for a time.
func (s *Sim) checkSpace() {
	active := s.active()
	everTight := slices.ContainsFunc(s.nodes, func(n *node) bool { return n.disk.volume.tightUntil > 0 })
	mayMissANode := everTight && (!s.well() || !s.whole())
	if active == nil || s.plan.scripted || mayMissANode {
		s.agreed.unwellAt = s.now
		return
	}
	s.noteTightVolumes(active.proc)
	refuses := active.proc.admit.DiskFull.Load()
	if everTight && s.now-max(s.agreed.unwellAt, s.standstill.faultAt) < noticeWithin {
		return
	}
	hasRoom := func(n *node) bool { return s.now >= n.disk.volume.tightUntil }
	mayHaveRoom := func(n *node) bool {
		v := &n.disk.volume
		return v.crowds == 0 || s.now-v.crowdedSince < noticeWithin
	}
	switch {
	case refuses && s.mostNodes(hasRoom):
		s.fail("n%d refuses new locks, although a majority has room", active.id)
	case !refuses && !s.mostNodes(mayHaveRoom):
		s.fail("n%d takes new locks, although no majority has room", active.id)
	case refuses:
		s.count("refusals for lack of space checked")
	}
}
