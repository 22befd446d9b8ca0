package sim

import (
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// values is the state of the checks of values and records.
type values struct {
	of      map[uint64]string // by token: the value that it was granted with
	records map[uint64]answer // by token: the first answer to its finish
}

// recordOf is the value that a grant is finished with.
func recordOf(token uint64) string { return "done" + tokenName(token) }

// watch asks some node who holds a key, or waits until another does than it was told last.
func (c *client) watch() {
	s := c.s
	r := &request{op: protocol.OpWho, key: s.drawKey(), wait: protocol.NoQueue}
	if c.seenKey != "" && s.chance(0.5) {
		r.key, r.token = c.seenKey, c.seen.token
		r.wait = s.between(time.Millisecond, 1500*time.Millisecond)
	}
	if x := c.session(pick(s, -1, s.rng.IntN(s.plan.nodes))); x != nil {
		x.send(r)
	}
}

// sighted takes the answer to a watch. In quorum mode it must agree with what holders were told.
func (c *client) sighted(r *request, a *answer) {
	s := c.s
	if !a.ofTable() {
		return
	}
	c.seenKey, c.seen = r.key, *a
	if !s.plan.quorum {
		return
	}
	holders := 0
	for _, h := range s.holds[r.key] {
		// An answer may be made in the same call as the grant, and before it.
		if h.from == a.made || !s.holdsAt(h, a.made) {
			continue
		}
		s.count("holders seen by a watcher")
		if holders++; holders > a.holders || h.token < a.token {
			s.fail("c%d is told that %d hold %s at %v, %d first, and c%d does as %d", c.id, a.holders, r.key, a.made, a.token, h.c.id, h.token)
		}
	}
}

// finish leaves a record in place of a release. Its hold goes on.
func (c *client) finish(k *call) {
	f := &free{key: k.key, token: k.token, at: k.by, hold: k.hold, finish: k, until: c.s.now + 5*time.Second}
	c.frees = append(c.frees, f)
	c.actFree(f)
}

// finished takes an answer to a finish. Copies of earlier requests follow, which must not harm the record.
func (c *client) finished(f *free, r *request, a *answer) {
	s, h := c.s, f.hold
	if a.code == protocol.CodeNotHeld {
		s.checkNotHeld(h)
		s.checkLease(h, a)
		h.over = true
	}
	if a.code == protocol.CodeUnknownOp {
		f.done = true // no client repeats a call that the cluster lacks
	}
	if a.kind != protocol.OpFinish || f.done {
		return
	}
	h.until, h.term = r.sent+a.lease, a.term
	h.ends = max(h.ends, a.ends)
	h.outlives = true
	s.after(s.between(0, a.lease/2), func() {
		x := c.session(pick(s, -1, s.rng.IntN(s.plan.nodes)))
		if x == nil || c.paused {
			return
		}
		x.send(&request{op: protocol.OpKeep, key: f.key, token: f.token, lease: time.Millisecond, late: true})
		// Without a quorum, a cancel at a second active node that knows no record ends it with the merge.
		if f.finish.nonce != "" && s.plan.quorum {
			x.send(&request{op: protocol.OpCancel, key: f.key, nonce: f.finish.nonce, late: true})
		}
	})
}

// checkValue fails unless the value is that of the grant, or of its record.
func (s *Sim) checkValue(p *process, token uint64, value string) {
	if want := s.values.of[token]; value != want && value != recordOf(token) {
		s.fail("n%d has the value %q for %d, and it was granted with %q", p.n.id, value, token, want)
	}
}

// checkValues checks all grants of a table that was copied, merged or read from the disk.
func (s *Sim) checkValues(p *process) {
	for line := range strings.Lines(string(p.digest())) {
		held, _, _ := strings.Cut(line, " < ")
		_, grants := grantsIn(held)
		for _, g := range grants {
			token, err := strconv.ParseUint(g.token, 10, 64)
			p.n.must(err)
			if s.checkValue(p, token, g.value); g.value != "" {
				s.count("values checked after a promotion or merge")
			}
		}
	}
}

// checkRecord is called when an answer leaves. Without a quorum, a record may be lost with its term,
// and after its lease a merge may bring the grant back from a node that never knew the record.
func (s *Sim) checkRecord(p *process, r *request, a *answer) {
	token := r.token
	if r.op == protocol.OpWho {
		token = a.token
	}
	record, is := s.values.records[token]
	mayBeLost := !s.plan.quorum && (a.term != record.term || a.made >= record.ends)
	switch {
	case !is && a.kind == protocol.OpFinish:
		s.values.records[token] = *a
	case !is || a.made <= record.made || mayBeLost:
	case a.kind == protocol.OpKeep, a.kind == protocol.OpWho && a.value != recordOf(token):
		s.fail("n%d answers #%d with %c %q for %d, which is a record since %v", p.n.id, r.id, a.kind, a.value, token, record.made)
	case r.op == protocol.OpKeep && a.code == protocol.CodeNotHeld && a.made < record.ends:
		s.count("keeps of a record refused")
	}
}
