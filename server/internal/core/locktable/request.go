package locktable

import "github.com/stile-lock/stile/protocol"

// request is an acquire that has no reply yet, or a detached waiter. It is in one of these
// states:
//
//   - queued: it waits in lock.queue.attached and Shard.waiters.
//   - detached: its connection is gone. It is in Shard.waiters, and in
//     lock.queue.replicas if it is a replica.
//   - held: it waits in Shard.heldRequests until the active node is known. Neither
//     the queue nor the request ids know it.
//   - ended: its reply waits for the replies to older requests.
//
// All but detached requests belong to a session and have a place in its reply order. A
// standby has no queued requests, and its detached ones are all replicas.
type request struct {
	session Session
	tag     uint64
	lock    *lockState
	place   Place
	id      *requestID // nil without a nonce
	owner   *Owner     // may be nil
	token   uint64     // if ended and Granted

	// Small fields are side by side: a request takes 136 bytes.
	state  state
	kind   Kind          // of the reply, if ended
	code   protocol.Code // if ended and Refused
	repeat bool          // if ended and Granted

	replica  bool   // it was queued before the last promotion
	hasValue bool   // in Shard.requestValues
	share    uint16 // how many may hold the key together; 0 for a lock

	queueSlot, waitSlot int32

	older, younger *request // pending requests of the same session and key
	prev, next     *request // a ring of all pending requests of the session; next also links the pool
	nextInBucket   *request // in replyOrder.byKey
}

type state uint8

const (
	queued state = iota + 1
	detached
	held
	ended
)

func (r *request) setSlot(i int32) { r.waitSlot = i }

// freeRequest puts the request into the pool, with the id that it still has: one that is
// not indexed.
func (s *Shard) freeRequest(r *request) {
	s.setTermsOfRequest(r, terms{})
	if r.id != nil {
		s.freeRequestID(r.id)
	}
	s.requestPool.put(r)
}
