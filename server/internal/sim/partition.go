package sim

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// partitions are the faults in which only links fail, so that no table is lost. In a
// run without others the checks below demand all that priority-failover.md 7 promises.
var partitions = []string{"two-way", "partition", "isolate"}

// promises is the state of these checks.
type promises struct {
	owed     bool              // the run has no other faults, so the promises must hold
	ended    map[string]string // by nonce or token: the answer to the client that ended an acquire or a grant
	greatest map[string]uint64 // by key: the greatest token that was ever granted
	alone    Time              // since when exactly one node has a table of its own
}

func (s *Sim) initPromises() {
	s.promises = promises{ended: make(map[string]string), greatest: make(map[string]uint64)}
	for i, w := range s.plan.weights {
		if w > 0 && !slices.Contains(partitions, faults[i].name) {
			return
		}
	}
	s.promises.owed = slices.Max(s.plan.weights) > 0 && s.plan.failedWrites == 0 && !s.plan.quorum
}

// sides is how many nodes have a table of their own: they are active, or have handed off
// their role and no node has taken it yet.
func (s *Sim) sides() (n int) {
	for _, o := range s.nodes {
		if o.proc != nil && (o.proc.active() || o.proc.apart) {
			n++
		}
	}
	return n
}

// noteSuccessor is called when a node continues a term. If links failed during a
// handoff, it may lack the last records: in async mode any standby may, in sync mode one
// that was dropped from the set (checkLoss checks the others). The promises end then, as
// answered changes may be lost.
func (s *Sim) noteSuccessor(base replication.Position) {
	for _, o := range s.nodes {
		if o.proc == nil || !o.proc.apart || o.proc.term.epoch != base.Term {
			continue
		}
		o.proc.apart = false
		if at := o.proc.position(); at.Term == base.Term && at.Pos > base.Pos {
			s.promises.owed = false
			s.count("partitions that cut a handoff off")
		}
	}
}

// mustKeep reports whether a client that has renewed its lock in time must still hold it.
func (s *Sim) mustKeep(h *hold) bool {
	return s.promises.owed && s.sides() == 1 && !s.contested(h)
}

// checkNotHeld is called when a keep is refused.
func (s *Sim) checkNotHeld(h *hold) {
	if s.promises.owed && s.sides() == 1 && s.now-s.promises.alone > 3*monitorEvery && !s.contested(h) && !h.over && h.until > s.now {
		s.fail("c%d is told that it does not hold %s as %d, and has since %v and renewed it until %v", h.c.id, h.key, h.token, h.granted, h.until)
	}
}

// contested reports whether a lock may be lost, as another active node has granted the
// key with a greater token.
func (s *Sim) contested(h *hold) bool { return s.promises.greatest[h.key] > h.token }

// noteEnd is called with each answer, and notes which acquires and grants have ended.
func (s *Sim) noteEnd(h *heldAnswer) {
	if !s.promises.owed {
		return
	}
	what := string(h.a.kind) + " at " + s.now.String()
	switch {
	case h.a.kind == protocol.OpRelease:
		s.promises.ended[tokenName(h.r.token)] = what
	case h.a.kind == protocol.OpCancel:
		s.promises.ended[h.r.nonce] = what
	}
}

// checkPromises checks the table of the only active node.
func (s *Sim) checkPromises(p *process) {
	if !s.promises.owed || p.mode != contract.Serve || s.sides() != 1 || !p.active() {
		return
	}
	s.count("tables checked after a partition")
	for line := range strings.Lines(string(p.digest())) {
		parts := strings.Split(strings.TrimSpace(line), " < ")
		key, grants := grantsIn(parts[0])
		for _, g := range grants {
			s.checkEnded(p, key, g.token, g.nonce)
		}
		s.checkQueue(p, key, parts[1:])
	}
}

// listed is a grant in a digest.
type listed struct {
	token, nonce, value, owner string
	outlives                   bool // its process
}

// grantsIn reads the part of a digest's line before the waiters.
func grantsIn(text string) (key string, grants []listed) {
	fields := strings.Fields(text)
	for i := 1; i < len(fields); i++ {
		switch f := fields[i]; {
		case f[0] == '=':
			grants[len(grants)-1].value = strings.Trim(f, `="`)
		case f == "record" || f == "untied":
			grants[len(grants)-1].outlives = true
		case f[0] == '@':
			grants[len(grants)-1].owner = f
		case f[0] >= '0' && f[0] <= '9':
			grants = append(grants, listed{token: f, nonce: fields[i+1]})
			i++
		}
	}
	return fields[0], grants
}

// checkEnded fails if a key is held though its client has ended the grant.
func (s *Sim) checkEnded(p *process, key, token, nonce string) {
	for _, h := range s.holds[key] {
		if tokenName(h.token) == token && !h.over {
			return
		}
	}
	for _, name := range []string{token, nonce} {
		if answer, ended := s.promises.ended[name]; ended {
			s.fail("n%d: %s is held as %s by %s, which was over with the answer %s", p.n.id, key, token, nonce, answer)
		}
	}
}

// orderSlack is how far apart two requests must be for their order to be the same on
// all nodes. A record may be late by a failure timeout, and a standby counts the age of
// a waiter from its record.
const orderSlack = failureTimeout + 100*time.Millisecond

// checkQueue fails if the waiters are not in the order in which they came. Waiters whose
// clients have ended do not count, as the other side may not know of that.
func (s *Sim) checkQueue(p *process, key string, waiters []string) {
	for i, w := range waiters {
		w, _, _ = strings.Cut(w, " ")
		for _, o := range waiters[i+1:] {
			o, _, _ = strings.Cut(o, " ")
			if came, then := s.ages.lined[o], s.ages.sent[w]; came > 0 && came+orderSlack < then && s.waits(o) {
				s.fail("n%d: %s, which came at %v, stands in the line of %s before %s, which came at %v", p.n.id, w, then, key, o, came)
			}
		}
	}
}

func tokenName(token uint64) string { return strconv.FormatUint(token, 10) }

// waits reports whether a client waits with the nonce.
func (s *Sim) waits(nonce string) bool {
	for _, c := range s.clients {
		for _, k := range c.calls {
			if k.nonce == nonce && k.state == acquiring {
				return true
			}
		}
	}
	return false
}
