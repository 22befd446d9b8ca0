package outbox

import (
	"bytes"
	"iter"
	"slices"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// A client that never hears of its grant can't release it, so the key would stay held until the lease ends. Therefore a
// new grant is undone if its line can't be sent (SPEC.md 6.5).

// NoteDropped is called with an effect whose connection has ended or takes no further answers.
func (s *Shard) NoteDropped(e *locktable.Effect) {
	if e.Kind == locktable.Granted && !e.Repeat {
		s.dropped = append(s.dropped, *e)
	}
}

// undoDropped undoes one of the dropped grants.
func (s *Shard) undoDropped() {
	last := len(s.dropped) - 1
	e := s.dropped[last] // its key points into the table, and stays valid while the key is held
	s.dropped = s.dropped[:last]
	s.admit.Table.Undo(s.host.Now(), e.Session, e.Key, e.Token, e.Place)
}

// Undo undoes a grant that an outbox has handed back. Deliver is due afterwards.
func (s *Shard) Undo(session locktable.Session, key []byte, g *Grant) {
	s.admit.Table.Undo(s.host.Now(), session, key, g.Token, g.place)
}

// Unsent yields the grants that must be undone if only so many bytes of the batch were sent, each with its key.
func (b Batch) Unsent(sent int) iter.Seq2[[]byte, *Grant] {
	return func(yield func([]byte, *Grant) bool) {
		for i := range b.Grants {
			g := &b.Grants[i]
			if g.end <= sent {
				continue
			}
			key, _, _ := bytes.Cut(b.Lines[g.start+len("A "):g.end], []byte(" "))
			if !yield(key, g) {
				return
			}
		}
	}
}

// WithoutGrants returns a copy of the batch that lacks the new grants.
func (b Batch) WithoutGrants() Batch {
	var rest []byte
	at := 0
	for i := range b.Grants {
		rest = append(rest, b.Lines[at:b.Grants[i].start]...)
		at = b.Grants[i].end
	}
	return Batch{Lines: append(rest, b.Lines[at:]...)}
}

// Stop closes the outbox and removes its new grants. The caller undoes the grants of the result. The other answers stay in
// the outbox, and may still leave.
func (o *Outbox) Stop() Batch {
	o.Closed = true
	o.appendPostponed(len(o.postponed.grants))
	all := Batch{Lines: o.lines, Grants: o.grants}
	if len(all.Grants) == 0 {
		return Batch{}
	}
	o.lines = all.WithoutGrants().Lines
	o.grants = nil
	// The remaining lines have moved. It is safe to let all of them wait for every position.
	for i := range o.waits {
		o.waits[i].start = 0
	}
	return all
}

// Discard closes the outbox, and removes and returns all its answers.
func (o *Outbox) Discard() Batch {
	o.appendPostponed(len(o.postponed.grants))
	all := Batch{Lines: o.lines, Grants: o.grants}
	*o = Outbox{Closed: true, marks: o.marks}
	return all
}

// Abandon is called when the node can no longer find out whether its latest changes will last. If an answer still waits,
// neither that answer nor a refusal is sure to be true. Abandon then discards all answers and reports true, and the caller
// resets the connection. No grant is undone, because the client may claim it at the next active node.
func (o *Outbox) Abandon() bool {
	o.appendPostponed(len(o.postponed.grants))
	stillWaits := slices.ContainsFunc(o.waits, func(w wait) bool { return !o.marks.reached(w) })
	if stillWaits {
		o.Discard()
	}
	return stillWaits
}
