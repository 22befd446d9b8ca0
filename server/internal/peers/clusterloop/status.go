package clusterloop

import (
	"slices"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// Status returns the state of the cluster as this node sees it.
func (l *Loop) Status() (s contract.Status) {
	l.call(func() {
		// After a pause of the process, the member has its old view until it looks at the clock.
		l.driver.tick(l.cfg.Clock())
		s = l.status()
	})
	return s
}

func (l *Loop) status() contract.Status {
	s := l.member.Status()
	s.CutOff = l.member.CutOff()
	s.Version, s.Speaks = l.runningVersion(), l.cfg.MaxVersion
	s.Problems = append(s.Problems, l.problems(s.KnownEpoch)...)
	for i := range s.Peers {
		p := &s.Peers[i]
		link := &l.links.byPeer[p.ID]
		p.Release, p.Speaks = link.release, link.speaks
		if p.Reachable && link.cannotReconnect != "" {
			p.Differs = slices.Concat(p.Differs, []string{link.cannotReconnect})
		}
		if p.Reachable && link.notShutOut != "" {
			p.Differs = slices.Concat(p.Differs, []string{link.notShutOut})
		}
		if p.Problem == "" && !p.Reachable {
			p.Problem, p.Cause = link.failure.why, link.failure.cause
		}
	}
	return s
}

// problems returns the problems that the member does not know of.
func (l *Loop) problems(knownEpoch uint32) []string {
	all := l.node.Problems()
	ofAudit := l.cfg.Audit.Problem()
	if ofAudit != "" {
		all = append(all, ofAudit)
	}
	all = append(all, l.shutOutProblems()...)
	all = append(all, l.driver.problems()...)
	return append(all, l.clockProblems(knownEpoch)...)
}
