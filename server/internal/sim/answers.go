package sim

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/outbox"
)

// Package outbox decides when an answer leaves, as it does in a real node. This file puts answers into the outboxes of
// the sessions, and hands what comes out to the network. The outbox writes the line of a grant itself. For any other
// answer, the line is the number of the request.

// heldAnswer is what the checks know of an answer in an outbox.
type heldAnswer struct {
	r *request
	a answer
	// pos is that of the last change that the answer may tell of, or 0. It is noted apart from the position that the
	// outbox waits for, so that the checks notice if that one is too low.
	pos uint64
}

// reply answers a request with anything but a grant. The answer waits for a position.
func (sh *shard) reply(r *request, a answer, pos uint64) {
	sh.putLine(r, a, r.session.out.Open(pos))
}

// redirect answers a request with the address of the active node.
func (sh *shard) redirect(r *request) {
	sh.reply(r, answer{kind: protocol.OpMoved, addr: sh.p.redirect}, sh.out.PosOfAnswer(locktable.Moved, 0))
}

// putLine appends the line of an answer to the buffer that the session's outbox has opened.
func (sh *shard) putLine(r *request, a answer, lines []byte) {
	lines = append(strconv.AppendUint(lines, r.id, 10), '\n')
	taken := r.session.out.Put(lines)
	if taken {
		sh.noteAnswer(r, a)
	}
}

// answerAcquire answers with an effect of the table. It reports false if the effect is a grant that the session didn't take.
func (sh *shard) answerAcquire(x *session, e *locktable.Effect) bool {
	p := sh.p
	r := p.s.requests[e.Tag]
	if x.nodeOpen {
		p.checkFrozen(r, e)
	}
	pos := sh.out.PosOfAnswer(e.Kind, e.Code)
	switch e.Kind {
	case locktable.Granted:
		taken := x.out.PutGrant(e, pos, sh.admit.Table.Now(), x.heardAt, false)
		if taken {
			sh.noteAnswer(r, answer{kind: protocol.OpAcquire, token: e.Token, lease: e.Lease})
		}
		return taken
	case locktable.TimedOut:
		sh.reply(r, answer{kind: protocol.OpTimeout}, pos)
	case locktable.Moved:
		sh.redirect(r)
	default:
		sh.reply(r, answer{kind: protocol.OpError, code: e.Code}, pos)
	}
	return true
}

// answerWatch answers with a sighting of the table.
func (sh *shard) answerWatch(r *request, v *locktable.Sighting) {
	pos := sh.out.PosOfAnswer(v.Kind, v.Code)
	switch v.Kind {
	case locktable.Seen:
		sh.p.s.checkValue(sh.p, v.Token, v.Value)
		sh.reply(r, answer{kind: protocol.OpWho, token: v.Token, lease: v.Lease, value: v.Value, holders: v.Holders}, pos)
	case locktable.Moved:
		sh.redirect(r)
	default:
		sh.reply(r, answer{kind: protocol.OpError, code: v.Code}, pos)
	}
}

// noteAnswer checks an answer that an outbox has just taken, and sends what may leave.
func (sh *shard) noteAnswer(r *request, a answer) {
	p, s := sh.p, sh.p.s
	r.session.inOrder(r)
	if a.kind != protocol.OpPing {
		s.checkRefusal(p, r, a.code)
	}
	if a.kind == protocol.OpMoved && a.addr == "" {
		s.fail("n%d answers #%d with M and no address, in mode %v", p.n.id, r.id, p.mode)
	}
	a.term = s.termOf(p)
	a.made = s.now
	a.ends = s.now + a.lease
	h := heldAnswer{r: r, a: a}
	if p.log != nil && a.ofTable() {
		h.pos = sh.lastChange
	}
	p.held = append(p.held, h)
	p.send(r.session)
}

// sendAll is due when a mark has moved.
func (p *process) sendAll() {
	for _, h := range slices.Clone(p.held) {
		p.send(h.r.session)
	}
}

// send hands the answers of a session that may leave to the network. If the connection is broken, they stay in the outbox
// until the session is dropped.
func (p *process) send(x *session) {
	if x.out.WantsFlush() {
		p.store.file.Flush()
	}
	ready := x.out.Ready()
	if ready == 0 || !x.nodeOpen {
		return
	}
	batch := x.out.Take(ready)
	for line := range bytes.Lines(batch.Lines) {
		h := p.takeHeld(x, bytes.TrimSuffix(line, []byte("\n")))
		p.s.checkCountedLease(&h)
		if h.a.kind != protocol.OpPing {
			p.s.checkReleased(p, &h)
		}
		x.answer(h.r, h.a)
	}
	x.out.Reuse(batch)
}

// takeHeld returns the answer that a line stands for. A grant gets the lease that its line tells.
func (p *process) takeHeld(x *session, line []byte) heldAnswer {
	var grant protocol.Answer
	id, err := strconv.ParseUint(string(line), 10, 64)
	isGrant := err != nil && protocol.ParseAnswer(line, &grant) == nil
	at := slices.IndexFunc(p.held, func(h heldAnswer) bool {
		if isGrant {
			return h.grants(x, grant.Key, grant.Token)
		}
		return h.r.session == x && err == nil && h.r.id == id
	})
	if at < 0 {
		p.s.fail("n%d sends %q to c%d, which is no answer that it has made", p.n.id, line, x.c.id)
	}
	h := p.held[at]
	p.held = slices.Delete(p.held, at, at+1)
	if isGrant {
		h.a.lease = grant.Lease
	}
	return h
}

// grants reports whether the answer grants the key to the session with the token.
func (h *heldAnswer) grants(x *session, key []byte, token uint64) bool {
	return h.r.session == x && h.a.kind == protocol.OpAcquire && h.a.token == token && h.r.key == string(key)
}

// checkCountedLease is called with each answer that leaves. A client may count a lease from any request that was answered
// before the grant, and the lease must not end earlier than by that count (SPEC.md 3.3).
func (s *Sim) checkCountedLease(h *heldAnswer) {
	x := h.r.session
	x.answeredRead = max(x.answeredRead, h.r.taken)
	if h.a.kind != protocol.OpAcquire || h.a.lease == 0 || x.answeredRead <= h.a.made {
		return
	}
	s.count("grants that a later answer has passed")
	excess := x.answeredRead + h.a.lease - h.a.ends
	if excess > 0 {
		s.fail("n%d answers #%d with a lease that is %v too long, if counted from a request that it has answered before", x.n.id, h.r.id, excess)
	}
}

// undo undoes the grants of a batch that was not sent.
func (p *process) undo(x *session, unsent outbox.Batch) {
	for key, grant := range unsent.Unsent(0) {
		p.s.count("grants undone whose answer was held")
		at := slices.IndexFunc(p.held, func(h heldAnswer) bool { return h.grants(x, key, grant.Token) })
		r := p.held[at].r
		p.view.undone(r.key, r.nonce)
		sh := p.shardOf(r.key)
		sh.out.Undo(x.id, key, grant)
		sh.Settle()
		sh.arm()
	}
}

// forgetHeld is called when no further answer leaves the outbox of a session.
func (p *process) forgetHeld(x *session) {
	p.held = slices.DeleteFunc(p.held, func(h heldAnswer) bool { return h.r.session == x })
}
