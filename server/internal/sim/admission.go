package sim

import (
	"cmp"
	"time"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/admit"
	"github.com/stile-lock/stile/server/internal/core/contract"
)

// admission is what decides about the requests of a process.
type admission struct {
	admit           *admit.Node
	rules           *accountsFile // nil: the run has no accounts
	reloadsAtFreeze bool
	admitting       *request     // the acquire that is being handled
	exits           []admit.Exit // that it has seen
}

// maxBehind is small, so that some accounts reach it.
const maxBehind = 1

// limits are those of a node. 0 is none.
type limits struct{ held, waiters, watchers int }

func (p *process) initAdmission() {
	const plenty = 1 << 30
	most := p.s.plan.limits
	p.admit = admit.New(admit.Config{
		MaxHeld: most.held, MaxWaiters: cmp.Or(most.waiters, plenty), MaxWatchers: cmp.Or(most.watchers, plenty), MaxConnections: 1000, MaxBehind: maxBehind,
		DefaultLease: defaultLease, HoldFor: holdFor, Shards: shardCount, Accounts: accounts.NewRegistry(), OnStall: p.stalled,
	})
	p.rules = p.s.accounts
	if p.rules != nil {
		p.admit.Accounts.Replace(p.rules.parsed)
	}
}

// noteVersion stores the member's cluster version, as the epoch file does.
func (p *process) noteVersion() { p.n.version = p.member.Version() }

// resume admits the deferred acquires that are due.
func (sh *shard) resume() {
	p := sh.p
	for line := sh.admit.Due(); line != nil; line = sh.admit.Due() {
		r := p.s.requests[line.Tag]
		r.situation = p.situationOf(r)
		r.rules, r.decided = p.rules, p.s.now
		p.s.checkRequest(p, r)
		p.admitting = r
		if sh.admit.Resume(p.Now()) {
			p.s.count("deferred acquires resumed")
		}
		sh.Settle()
		p.admitting = nil
		p.view.refused(r)
	}
}

// faultFull fills the disk or the memory of a node for a time.
func (s *Sim) faultFull() {
	p := s.victim().proc
	if p == nil {
		return
	}
	full := pick(s, &p.admit.DiskFull, &p.admit.MemoryFull)
	if p.quorum != nil && full == &p.admit.DiskFull {
		s.faultCrowdedVolumes()
		return
	}
	if p.stores() && full == &p.admit.DiskFull {
		until := s.now + s.between(200*time.Millisecond, 3*time.Second)
		p.n.disk.fill(s.rng.Int64N(1000*s.plan.unit), until)
		s.disturbFor(p.n.id, until+time.Second, false)
		return
	}
	full.Store(true)
	s.after(s.between(200*time.Millisecond, 3*time.Second), func() { full.Store(false) })
}

// liftLimits lets the last acquires of a run all hold their keys at once.
func (s *Sim) liftLimits() {
	s.plan.limits.held = 0
	for _, n := range s.alive() {
		n.proc.admit.MaxHeld = 0
	}
}

// faultHandoff is `stile handoff`. The successor often goes away for a moment just then.
func (s *Sim) faultHandoff() {
	n := s.active()
	if n == nil {
		return
	}
	p, to := n.proc, pick(s, contract.AnyNode, s.another(n).id)
	p.deliver(func() {
		id, err := p.member.HandOff(p.clock(), to)
		s.logf("n%d: is asked for a handoff to %d: %d, %v", n.id, to, id, err)
		if err != nil {
			return
		}
		s.count("handoffs asked for")
		s.shake(n.id)
		s.nodes[id].chosen = true
	})
	if s.chance(0.5) {
		return
	}
	successor := s.another(n)
	if to != contract.AnyNode {
		successor = s.nodes[to]
	}
	s.later(s.between(0, 6*s.plan.latency), func() {
		switch {
		case successor.proc == nil:
		case s.chance(0.7):
			successor.proc.pause(s.between(failureTimeout/2, 2*failureTimeout))
		default:
			s.crash(successor)
			s.restart(successor, s.anyTime()/2)
		}
	})
}
