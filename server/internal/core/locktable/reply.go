package locktable

import (
	"time"

	"github.com/stile-lock/stile/protocol"
)

// Kind is the kind of reply to an acquire.
type Kind uint8

const (
	// Granted is the reply "A key token lease".
	Granted Kind = iota + 1
	// TimedOut is the reply "T key".
	TimedOut
	// Refused is the reply "E A key code".
	Refused
	// Moved is the reply "M A key addr"; the caller knows the address.
	Moved
	// Seen is the reply "W key token lease holders value", in a Sighting.
	Seen
	// PassedOver is Refused for a waiter whose client is frozen.
	PassedOver
)

// Effect is the reply to one acquire. Effects for the same session and key come in the
// order of the requests, and must be sent in that order.
type Effect struct {
	Session Session
	Tag     uint64
	Kind    Kind
	Code    protocol.Code // if Refused or PassedOver

	// Key is valid until the next call of a method.
	Key []byte

	Token uint64        // if Granted
	Lease time.Duration // if Granted: the remaining lease, in whole milliseconds

	// Repeat marks the reply to a repeated acquire whose grant exists already. If this
	// reply is lost, the grant stays.
	Repeat bool

	// Freed is when the key became free, if it was granted at once to this waiting
	// request; else Never. If a lease expired, that is its end.
	Freed Time

	// Place lets Undo put a granted request back into the queue.
	Place Place
}

// Place is the place of a request in the queue, with what it asked for.
type Place struct {
	arrival uint64        // orders the queue
	until   Time          // the end of its wait; Never without a limit
	lease   time.Duration // as requested; 0 is the default
	since   Time          // when the client first asked, on any node
}

// Effects returns the replies that the calls since the last Effects have caused. The slice
// and its keys are valid until the next call of a method.
func (s *Shard) Effects() []Effect {
	out := s.effects
	s.effects = s.effects[:0]
	return out
}

// addPending creates a request whose reply comes after those to all older requests of the
// session and key.
func (s *Shard) addPending(lock *lockState, session Session, tag uint64) *request {
	r := s.requestPool.get()
	r.session, r.tag, r.lock = session, tag, lock
	q := s.queueOf(lock)
	q.pendingReplies++
	s.replyOrder.add(r)
	return r
}

// removePending removes the request from the reply order and from its session. The caller
// frees or detaches it.
func (s *Shard) removePending(r *request) {
	s.replyOrder.remove(r)
	s.queue(r.lock).pendingReplies--
}

// endRequest replies to a request that is no longer in a queue.
func (s *Shard) endRequest(r *request, kind Kind, code protocol.Code) {
	r.state, r.kind, r.code = ended, kind, code
	s.sendInOrder(r)
}

// sendInOrder sends the reply of an ended request and those that waited for it, unless an
// older request is still pending.
func (s *Shard) sendInOrder(r *request) {
	for r != nil && r.older == nil && r.state == ended {
		s.emit(r.lock, r.session, r.tag, r.kind, r.code, r.token, r.repeat, r.place)
		younger := r.younger
		s.removePending(r)
		s.freeRequest(r)
		r = younger
	}
}

// reply ends an acquire that does not wait. Its reply still comes after those to older
// requests of the session and key.
func (s *Shard) reply(lock *lockState, a *Acquire, kind Kind, code protocol.Code, token uint64, repeat bool, p Place) {
	r := a.held
	if r == nil {
		if lock.queue == 0 || s.replyOrder.youngest(a.Session, lock) == nil {
			s.emit(lock, a.Session, a.Tag, kind, code, token, repeat, p)
			return
		}
		r = s.addPending(lock, a.Session, a.Tag)
		s.setTermsOfRequest(r, terms{owner: a.Owner}) // it takes the memory of a waiter, so it counts as one
	}
	r.token, r.repeat, r.place = token, repeat, p
	s.endRequest(r, kind, code)
}

func (s *Shard) emit(lock *lockState, session Session, tag uint64, kind Kind, code protocol.Code, token uint64, repeat bool, p Place) {
	eff := Effect{Session: session, Tag: tag, Kind: kind, Code: code, Key: s.key(lock)}
	if kind == Granted {
		eff.Token, eff.Repeat, eff.Place, eff.Freed = token, repeat, p, Never
		// The reply may leave long after the grant, and the client counts from when
		// it gets it: so it gets the remaining lease.
		if g := s.holderWith(lock, token); g != nil {
			eff.Lease = max(0, time.Duration(s.ends(g)-s.now)).Truncate(time.Millisecond)
			if !repeat {
				eff.Freed = s.freedAt
			}
		}
	}
	s.effects = append(s.effects, eff)
}
