package sim

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// shutOutFault is drawn only by the runs that name it.
const shutOutFault = "shut-out"

// faultShutOut gives a running node the notice that its cluster secret was removed, and some time later the new secret.
func (s *Sim) faultShutOut() {
	n := s.victim()
	p := n.proc
	// Two incompatible nodes would have a link here, which the real handshake refuses.
	othersAreApart := slices.ContainsFunc(s.nodes, func(o *node) bool { return o.incompatible || o.proc != nil && o.proc.incompatible })
	if p == nil || p.paused || p.priority == nil || len(s.nodes) == 1 || othersAreApart {
		return
	}
	if p.active() {
		s.count("active nodes shut out")
	}
	s.logf("n%d is shut out", n.id)
	n.incompatible, p.incompatible, p.shutOut = true, true, true
	for _, o := range s.nodes {
		if o != n {
			s.cut(n.id, o.id, time.Millisecond) // so the checks expect what they expect of a partition
		}
	}
	p.priority.ShutOut(p.clock())
	if p.mode == contract.Serve {
		s.fail("n%d goes on serving although it is shut out", n.id)
	}
	s.after(s.between(100*time.Millisecond, 6*time.Second), func() {
		n.incompatible = false
		if n.proc != nil {
			s.shake(n.id)
			n.proc.incompatible = false
		}
	})
}

// checkShutOut is called with each new mode.
func (s *Sim) checkShutOut(p *process) {
	if p.shutOut && p.mode == contract.Serve {
		s.fail("n%d serves although it is shut out", p.n.id)
	}
}
