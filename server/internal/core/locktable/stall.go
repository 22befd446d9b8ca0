package locktable

import (
	"time"

	"github.com/stile-lock/stile/protocol"
)

// Stall tells of a lease that has run out while others wait for its key.
type Stall struct {
	Key     []byte
	Token   uint64
	Nonce   Nonce
	Owner   *Owner  // nil if it is unknown
	Session Session // the last one that got the token or renewed the lease; 0 if that was at another node

	Waiting     int           // waiters with a connection
	LongestWait time.Duration // of the first of them
}

// OnStall has f called for each stall, before the key is granted again. Of the methods that change the shard, f
// may call only [Shard.PassOver]. It must not keep its argument or the key in that.
func (s *Shard) OnStall(f func(*Stall)) { s.onStall = f }

// reportStall is called for a grant whose lease has run out. The end of a record is no stall, because its
// holder has planned it.
func (s *Shard) reportStall(g *grant) {
	lock := s.lockOf(g)
	q := s.queue(lock)
	if s.onStall == nil || g.isRecord() || q == nil || q.attached.len() == 0 {
		return
	}
	first := q.attached.items[0].v
	s.stall = Stall{ // on the stack, it would escape to onStall
		Key: s.key(lock), Token: g.token, Nonce: s.nonceOf(s.idOf(g)), Owner: s.ownerOfGrant(g), Session: g.holder,
		Waiting: q.attached.len(), LongestWait: time.Duration(s.now - first.place.since),
	}
	s.onStall(&s.stall)
}

// PassOver ends the session's waiters for the key of a stall, except those without a nonce. It returns their number.
func (s *Shard) PassOver(session Session, key []byte) (ended int) {
	// The oldest comes last, because its end frees the others.
	for r := s.replyOrder.youngest(session, s.peek(key)); r != nil; {
		older := r.older
		if r.state == queued && r.id != nil {
			s.refuseWaiter(r, PassedOver, protocol.CodeNoActive)
			ended++
		}
		r = older
	}
	return ended
}
