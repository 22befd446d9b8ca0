package machine

import (
	"encoding/base64"
	"strconv"

	"github.com/stile-lock/stile/protocol"
)

// nonce names one acquire, however often it is sent. The zero value is no nonce.
type nonce struct {
	text [protocol.MaxNonce]byte
	len  uint8
}

func (x *nonce) bytes() []byte { return x.text[:x.len] }
func (x *nonce) isSet() bool   { return x.len > 0 }

// NoncePrefix returns the 16 characters with which all nonces of one client begin. With isTied it has the
// mark of a tie before them (SPEC.md 4.10).
//
// A server gives the same grant to all requests with one nonce. So random must be such that no other process
// has it, or two calls could hold one key (SPEC.md 9.8).
func NoncePrefix(random [12]byte, isTied bool) []byte {
	var prefix []byte
	if isTied {
		prefix = []byte(protocol.TieMark)
	}
	return base64.RawURLEncoding.AppendEncode(prefix, random[:])
}

// nonces makes nonces of the prefix and a counter.
type nonces struct {
	prefix []byte
	count  uint64
}

// next returns a nonce that was never used before. A tie leaves 11 characters for the counter, which last
// for 400 years at ten million acquires a second.
func (g *nonces) next() nonce {
	var x nonce
	g.count++
	text := append(x.text[:0], g.prefix...)
	text = strconv.AppendUint(text, g.count, 36)
	x.len = uint8(len(text))
	return x
}

// position is the place of an A in a chain. A chain has the acquires of one key that were pending behind each
// other on one connection. Only their order tells who is first in the server's queue (SPEC.md 9.9).
type position struct {
	chain uint64 // 0 for none
	place uint64
}

// identity is the nonce of an acquire, and what servers may know of it.
type identity struct {
	nonce nonce
	born  uint64 // it is greater for a nonce that was made later
	// isKnown: a server may have a place in the queue for the nonce, or a grant.
	isKnown bool
	// needsCancel: a request with the nonce was lost or is unanswered. One that was only redirected needs
	// none, because a place in the queue that no connection claims ends by itself.
	needsCancel bool
	movedFrom   position
	// keepCap becomes that of the grant, because the K that was to confirm it may be unanswered.
	keepCap Time
}

// moveFrom takes note that the nonce leaves the request r, whose place in the queue may go with it.
func (id *identity) moveFrom(r *request) {
	id.isKnown = true
	id.movedFrom = position{r.chain, r.place}
}

// clashes reports whether the nonce can't be repeated behind the acquires in q, which may be nil.
//
// A server answers equal keys in the order of their requests. If it granted this nonce by its old place in the
// queue, ahead of those in q, the grant would be held back behind answers that wait for its release. That
// can't happen if all those were moved from the same chain, and stood before this one there.
func (id *identity) clashes(q *queue) bool {
	if !id.isKnown || q == nil {
		return false
	}
	last := q.movedFrom
	allStoodBefore := last.chain != 0 && last.chain == id.movedFrom.chain && last.place < id.movedFrom.place
	return !allStoodBefore
}

func (a *acquire) clashesOn(n *Conn) bool {
	return a.isKnown && a.clashes(a.keyState.acquiresOn(n))
}

// takeFreshNonce forgets all that servers know of the acquire.
func (a *acquire) takeFreshNonce() {
	a.abandonSilent()
	a.identity = identity{nonce: a.m.nonces.next()}
	a.born = a.m.nonces.count
}
