package sim

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// settle ends the faults. From here on the cluster must come to rest.
func (s *Sim) settle() {
	s.quiet = true
	s.logf("the faults are over")
	for i, n := range s.net.blocked {
		for range n {
			s.net.unblock(i/s.net.hosts, i%s.net.hosts)
		}
	}
	for i, n := range s.cuts {
		if n > 0 {
			s.disturb(1<<(i/s.plan.nodes)|1<<(i%s.plan.nodes), true)
		}
	}
	clear(s.cuts)
	for i := range s.net.blocked {
		s.net.blocked[i] = -1 << 30 // cuts that end later change nothing
	}
	clear(s.slow)
	for i := range s.refused {
		s.refused[i] = min(s.refused[i], s.now)
	}
	clear(s.lossy)
	s.plan.slowWrites, s.plan.failedWrites = 0, 0
	s.plan.late = min(s.plan.late, 0.01)
	alive := 0
	for _, n := range s.nodes {
		n.disk.repair()
		n.delay = packetDelay{}
		if n.incompatible = false; n.proc != nil && (n.proc.incompatible || n.proc.shutOut) {
			s.crash(n)
		}
		if n.proc != nil {
			n.proc.wake()
		}
		if n.proc != nil && !n.removed {
			alive++
		}
	}
	for _, n := range s.inService() {
		if n.proc == nil && alive > 0 && s.chance(s.plan.stayDown) && !s.needsAllNodes() {
			n.wantUp, n.restarting = false, false
			s.logf("n%d stays down", n.id)
		} else if n.proc == nil {
			n.restarting = false
			s.restart(n, s.between(0, 500*time.Millisecond))
		}
	}
	s.awaitRest()
	s.await(settleSoon, s.breakSleepers)
	s.draining = true
	s.await(20*time.Second, s.undrained)
	s.await(settleSoon, s.disagreement)
	s.probeAll()
	s.run(s.longest + 4*time.Second) // the leases of clients that died end now
	s.finish()
}

const (
	// settleSoon is how long a cluster may take until all nodes follow one active
	// node: processes that are stopping end, links time out, a node is elected,
	// and tables are sent.
	settleSoon = 12 * time.Second
	// settleLate is the same if a standby was too slow several times, or a node
	// failed right after a failback. Both wait for up to a minute then.
	settleLate = 90 * time.Second
	// failbackGap is how long a failback may take from the moment at which the active node steps down.
	failbackGap = 500 * time.Millisecond
)

// noteStepDown notes a failback. A failback may come late, and so may its short time without an active node.
func (s *Sim) noteStepDown(attrs []slog.Attr) {
	for _, a := range attrs {
		if a.Key == "reason" && strings.HasSuffix(a.Value.String(), "a node of higher priority is back") {
			s.failbackUntil = s.now + failbackGap
		}
	}
}

// awaitRest waits until one node is active and all others follow it.
func (s *Sim) awaitRest() {
	begun := s.now
	s.run(time.Second)
	s.await(settleLate, func() string {
		problem, late := s.unrest()
		if problem != "" && !late && s.now-begun > settleSoon+s.plan.peerWait {
			s.fail("after %v without faults: %s", s.now-begun, problem)
		}
		return problem
	})
	s.logf("at rest after %v", s.now-begun)
	s.restTook(s.now - begun)
}

func (s *Sim) restTook(d Time) {
	switch {
	case d < 2*time.Second:
		s.count("at rest within 2 s")
	case d < 5*time.Second:
		s.count("at rest within 5 s")
	case d < settleSoon:
		s.count("at rest within 12 s")
	default:
		s.count("at rest later")
	}
}

// unrest returns why the cluster is not at rest yet. late: that may take long.
func (s *Sim) unrest() (problem string, late bool) {
	var active *process
	var first *node
	for _, n := range s.inService() {
		if n.proc == nil {
			if n.wantUp {
				return address(n.id) + " is down", false
			}
			continue
		}
		if n.proc.stopping {
			return address(n.id) + " is stopping", false
		}
		if first == nil {
			first = n
		}
		if n.proc.active() {
			if active != nil {
				return "two are active", false
			}
			active = n.proc
		}
	}
	inFailback := s.now < s.failbackUntil
	switch {
	case active == nil:
		return "nobody is active", inFailback
	case active.mode != contract.Serve:
		return address(active.n.id) + " is in mode " + active.mode.String(), active.mode == contract.Freeze
	}
	for _, n := range s.nodes {
		p := n.proc
		if p == nil || p == active {
			continue
		}
		if p.quorum != nil && !p.member.Status().Complete || p.quorum == nil && p.position().Term != active.log.Term() {
			return address(n.id) + " does not follow " + address(active.n.id), true
		}
		if p.mode != contract.Redirect || p.redirect != address(active.n.id) {
			return address(n.id) + " does not redirect to " + address(active.n.id), n == first && p.mode == contract.Hold // a failback may come late
		}
	}
	if active.n != first && s.plan.failback >= 0 && !active.n.chosen && !s.listsDiffer() {
		return address(first.id) + " is not active", true
	}
	return "", false
}

func (s *Sim) alive() (out []*node) {
	for _, n := range s.nodes {
		if n.proc != nil {
			out = append(out, n)
		}
	}
	return out
}

// disagreement returns in what the nodes still differ.
func (s *Sim) disagreement() string {
	alive := s.alive()
	oldest := slices.MinFunc(s.nodes, func(a, b *node) int { return a.speaks() - b.speaks() })
	for _, n := range alive {
		if v := n.proc.member.Version(); len(alive) == len(s.nodes) && v != oldest.speaks() {
			return fmt.Sprintf("n%d is at the cluster version %d, and the oldest node speaks %d", n.id, v, oldest.speaks())
		}
		if s.digestOf(n.proc) != s.digestOf(alive[0].proc) {
			return fmt.Sprintf("the table of n%d is not that of n%d:\n%s\nand\n%s", n.id, alive[0].id, bytes.Clone(n.proc.digest()), alive[0].proc.digest())
		}
	}
	if s.plan.quorum && !s.whole() {
		return "not all nodes are members"
	}
	return ""
}

func (s *Sim) undrained() string {
	for _, c := range s.clients {
		if c.paused {
			return "a client is paused"
		}
		for _, k := range c.calls {
			if k.state != ended || len(k.open) > 0 {
				return fmt.Sprintf("c%d still waits for %s", c.id, k.key)
			}
		}
		if len(c.frees) > 0 {
			return "a release is not answered"
		}
	}
	return ""
}

// probeAll acquires every key once more.
func (s *Sim) probeAll() {
	s.logf("every key is acquired once more")
	s.liftLimits()
	c := s.clients[len(s.clients)-1]
	s.probes = s.plan.keys
	for i := range s.plan.keys {
		k := c.begin("k" + string(rune('0'+i)))
		k.probe, k.wait, k.style = true, 0, quick
		k.patience = s.now + s.longest + 3*time.Second
	}
	s.await(s.longest+20*time.Second, func() string {
		if s.probes > 0 || len(c.calls)+len(c.frees) > 0 {
			return fmt.Sprintf("%d keys could not be acquired in the end", s.probes)
		}
		return ""
	})
}

// finish checks that no locks and waiters are left in the end.
func (s *Sim) finish() {
	s.checkHistories()
	active := s.active()
	for _, n := range s.alive() {
		p := n.proc
		for _, sh := range p.shards {
			if w := sh.admit.Table.Waiting(); w != 0 {
				s.fail("n%d: %d wait in the end", n.id, w)
			}
			if h := sh.admit.Table.Held(); h != 0 {
				s.fail("n%d: %d keys are held in the end:\n%s", n.id, h, p.digest())
			}
			if h := sh.admit.Table.HeldRequests(); h != 0 {
				s.fail("n%d: %d requests are kept in the end", n.id, h)
			}
		}
		for _, account := range accountNames {
			if p.deferredOf(account) != 0 {
				s.fail("n%d: acquires of %s are deferred in the end", n.id, account)
			}
		}
		if len(p.held) != 0 {
			s.fail("n%d: %d answers are held in the end", n.id, len(p.held))
		}
		for _, x := range p.sessionList {
			if x.nodeOpen && len(x.pending) > 0 {
				s.fail("n%d: #%d of c%d was never answered", n.id, x.pending[0].id, x.c.id)
			}
		}
		if active != nil && p != active.proc && !s.plan.quorum && p.position() != active.proc.log.Position() {
			s.fail("n%d is at %v in the end, and its active at %v", n.id, p.position(), active.proc.log.Position())
		}
	}
	for _, c := range s.clients {
		for _, x := range c.sessions {
			if x != nil && len(x.unanswered) > 0 && x.unanswered[0].sent < s.now-4*time.Second {
				s.fail("c%d: #%d was never answered", c.id, x.unanswered[0].id)
			}
		}
	}
}
