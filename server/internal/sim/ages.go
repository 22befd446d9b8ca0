package sim

import "github.com/stile-lock/stile/server/internal/core/locktable"

// ages records how long clients have waited, to check what nodes say about that.
type ages struct {
	sent   map[string]Time // when a nonce first came to a node
	queued map[string]Time // when it last came while no reachable node had it in its queue
	lined  map[string]Time // when it then entered the queue
	late   Time            // until then, records between nodes may have been late
}

// lateBy is how late a record can reach a standby though no link was cut or slowed
// down and no node was paused: the standby may have lost its stream, and notices that
// after a failure timeout.
const lateBy = 2 * failureTimeout

func (a *ages) init() {
	a.sent, a.queued, a.lined = make(map[string]Time), make(map[string]Time), make(map[string]Time)
}

// delayed notes that records between nodes may be late until a moment.
func (a *ages) delayed(until Time) { a.late = max(a.late, until) }

// first notes that a request has come to a node.
func (a *ages) first(r *request) {
	if _, known := a.sent[r.nonce]; !known && r.nonce != "" {
		a.sent[r.nonce] = r.taken
	}
}

// atLeast is since when a waiter in the table of a node that is promoted now must have
// waited, at least.
func (s *Sim) atLeast(nonce string) Time {
	at, known := s.ages.queued[nonce]
	// The clock of a quorum stands still while no node is active.
	if !known || s.plan.quorum || s.ages.late >= at-lateBy {
		return s.now
	}
	for _, n := range s.cuts {
		if n > 0 {
			return s.now
		}
	}
	for _, n := range s.nodes {
		if n.proc != nil && n.proc.paused {
			return s.now
		}
	}
	return min(s.now, at+lateBy)
}

// checkAge checks what the active node says about the age of a waiter: w, or nil if
// its position is unknown. On its way between nodes an age may only get less.
func (s *Sim) checkAge(p *process, c *locktable.Change, w *waiter) {
	nonce := string(c.Nonce.Bytes())
	if sent, known := s.ages.sent[nonce]; !known || c.Age > s.now-sent {
		s.fail("n%d says that %s has waited for %v, and it came to a node %v ago", p.n.id, nonce, c.Age, s.now-sent)
	}
	if w == nil || w.unsure {
		return
	}
	s.count("ages checked")
	if w.since < p.view.since {
		s.count("ages checked that are from an earlier term")
	}
	if c.Age < s.now-w.since {
		s.fail("n%d says that %s has waited for %v, and it must know of %v", p.n.id, nonce, c.Age, s.now-w.since)
	}
}
