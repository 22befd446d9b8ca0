package machine

import (
	"cmp"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// granted counts the lease of a new grant, and hands it out if enough is left (SPEC.md 13.11).
//
// The server's lease began at a moment that the client has not seen, so the count begins at one that is
// certainly not later. That is the sending of the acquire or, after a wait, of the last request whose answer
// came before the grant on this connection. The server counts a lease when its answer takes its place in the
// stream, and the earlier answer took its place before, after its request was sent.
func (a *acquire) granted(r *request, ans *answer) {
	m := a.m
	n := r.conn
	start := r.sent
	if a.Wait >= 0 {
		start = max(start, n.provenSince)
	}
	g := m.newGrant(a.key, ans.Token)
	g.origin = n
	g.isShared = a.Share != 0
	g.asked = a.Lease
	g.keepCap = a.keepCap
	g.setLease(ans.Lease, start)
	g.enter(a.keyState)
	if !a.IsInternal {
		m.warnIfShortened(a.call, a.key, a.Lease, ans.Lease, a.began)
	}

	left := g.expires - m.now
	// The grant for a repeated nonce tells what is left of a lease that may be mostly over.
	isShort := 2*left < ans.Lease || (a.isKnown && 2*left < a.Lease)
	canConfirm := n.speaks(profileKeep)
	switch {
	case left > 0 && (!isShort || !canConfirm):
		a.handOut(g)
	case canConfirm:
		a.search.noteUnserved(r)
		a.confirm(g)
	default:
		a.search.noteUnserved(r)
		g.giveBack()
		a.restart(n, ErrLeaseLost)
	}
}

// handOut gives the grant to the caller. From now on only the caller may release it, because only the caller
// knows when its work has stopped.
func (a *acquire) handOut(g *Grant) {
	for _, r := range a.silent {
		r.token = g.token // the client may have forgotten the grant when r is answered
	}
	g.EndWork = a.EndWork
	g.maxHold = a.MaxHold
	g.renewal.isAutomatic = a.Renews
	g.renewal.isDefault = a.RenewsByDefault
	g.schedule()
	a.call.Grant = g
	a.succeed()
}

// confirm sends a K before the grant is handed out, because too little of its lease would be left.
func (a *acquire) confirm(g *Grant) {
	n := g.origin
	a.state = acquireConfirming
	a.grant = g
	a.request = a.m.newRequest(protocol.OpKeep, g.key, confirmation{a})
	a.request.token = g.token
	n.out = protocol.AppendKeep(n.out, []byte(g.key), g.token, g.confirmingLease())
	n.sent(a.request)
}

func (g *Grant) confirmingLease() time.Duration {
	return cmp.Or(g.asked, max(g.lease, time.Millisecond))
}

// confirmation owns the K of confirm.
type confirmation struct{ a *acquire }

func (c confirmation) answered(r *request, ans *answer) {
	a := c.a
	m := a.m
	g := a.grant
	a.request = nil
	if ans.Op == protocol.OpKeep {
		g.setLease(ans.Lease, r.sent)
		g.confirmedAt = m.now
	}
	stands := ans.Op == protocol.OpKeep || ans.isError(protocol.CodeUnknownOp)
	switch {
	case stands && m.now < g.expires:
		a.handOut(g)
	case ans.Op == protocol.OpMoved && a.nonce.isSet():
		g.forget() // the same nonce brings the same token again
		a.search.clearRound(m)
		a.redirected(r, ans)
	case ans.isError(protocol.CodeNotHeld):
		g.forget()
		a.restart(r.conn, ErrLeaseLost)
	default:
		g.giveBack()
		a.restart(r.conn, ErrLeaseLost)
	}
}

func (c confirmation) dropped(r *request, reason error) {
	a := c.a
	g := a.grant
	a.request = nil
	a.history.hasMoved = true
	a.history.mayHaveHappened = true
	a.search.note(r.conn.endpoint, reason.Error())
	if !a.nonce.isSet() {
		g.giveBack()
		a.route()
		return
	}
	g.forget()
	// A server may still read the K, and so it caps every count of the grant that the nonce brings again.
	a.keepCap = capped(g.confirmingLease(), a.keepCap)
	a.isKnown = true
	a.needsCancel = true
	// The grant stands, so no other acquire of the key may hold its answer back. A nonce without a chain is
	// repeated only where none is pending.
	a.movedFrom = position{}
	a.route()
}
