package machine

import (
	"slices"
	"strings"

	"github.com/stile-lock/stile/protocol"
)

// keyState has all that the client has for one key, so that an acquire and its release look the key up only once each.
type keyState struct {
	key       string
	calls     list[acquire]
	queries   int
	queues    []*queue       // of its unanswered A and W; an empty one is free for another connection
	grants    list[Grant]    // that are held, ascending by token
	releases  list[request]  // that are unanswered
	unawaited list[delivery] // see second_try.go
	owed      list[delivery] // those of unawaited whose 5 s are over
	link      link[keyState] // in one of the lists of keyStates
}

func (s *keyState) isEmpty() bool {
	count := s.calls.len + s.queries + s.grants.len + s.releases.len + s.unawaited.len + s.owed.len
	for _, q := range s.queues {
		count += q.len
	}
	return count == 0
}

// queueOn returns the unanswered requests with op on n, or nil if there are none. s may be nil.
func (s *keyState) queueOn(n *Conn, op protocol.Op) *queue {
	if s == nil {
		return nil
	}
	for _, q := range s.queues {
		if q.len > 0 && q.head.item.conn == n && q.head.item.op == op {
			return q
		}
	}
	return nil
}

func (s *keyState) acquiresOn(n *Conn) *queue { return s.queueOn(n, protocol.OpAcquire) }

// hasWaiter reports whether an acquire is pending whose limit is still to come.
func (s *keyState) hasWaiter(now Time) bool {
	return slices.ContainsFunc(s.queues, func(q *queue) bool {
		return q.len > 0 && q.head.item.op == protocol.OpAcquire && q.lastDeadline > now
	})
}

// queueFor returns the queue that an A or a W joins.
func (s *keyState) queueFor(r *request) *queue {
	q := s.queueOn(r.conn, r.op)
	if q != nil {
		return q
	}
	for _, q := range s.queues {
		if q.len == 0 {
			*q = queue{}
			return q
		}
	}
	s.queues = append(s.queues, new(queue))
	return s.queues[len(s.queues)-1]
}

// keyStates has the state of each key that is in use. It reuses states, so that it allocates only the copy of a key
// that differs from the last one.
type keyStates struct {
	of      map[string]*keyState
	touched list[keyState] // in this step, and perhaps empty
	free    list[keyState]
}

// use returns a state with the machine's own copy of key. The state outlives the call, and the caller may then overwrite
// the bytes of its string, as the web framework Fiber does.
func (ks *keyStates) use(key string) *keyState {
	s := ks.of[key]
	if s != nil {
		return s
	}
	if ks.free.len > 0 {
		s = ks.free.pop()
	} else {
		s = new(keyState)
	}
	if s.key != key {
		s.key = strings.Clone(key)
	}
	ks.of[s.key] = s
	return s
}

// touch is called when something has left the state of a key.
func (ks *keyStates) touch(s *keyState) {
	if s.link.list == nil {
		ks.touched.push(&s.link, s)
	}
}

// tidy forgets the states that have become empty. It waits for the end of a step, so that no operation loses its state.
func (ks *keyStates) tidy() {
	for ks.touched.len > 0 {
		s := ks.touched.pop()
		if s.isEmpty() {
			delete(ks.of, s.key)
			ks.free.pushFront(&s.link, s)
		}
	}
}
