package node

import (
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/core/connlimit"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// evictEvery is how often a new connection without a slot looks for a restricted one to replace.
const evictEvery = 10 * time.Millisecond

// slots has the connections of a node. A session tells its slot, so an answer finds its connection without a lock.
type slots struct {
	conns    []atomic.Pointer[conn]
	departed []atomic.Pointer[departed] // the last one in each slot
	free     chan uint32
	opened   atomic.Uint64 // how many connections there have been
}

// departed is a client whose connection has ended. It was granted a key, and may still hold it.
type departed struct {
	session locktable.Session
	client  Client
}

func newSlots(count int) slots {
	free := make(chan uint32, count)
	for i := range count {
		free <- uint32(i)
	}
	return slots{conns: make([]atomic.Pointer[conn], count), departed: make([]atomic.Pointer[departed], count), free: free}
}

// newSession names the next connection in a slot. No two connections get the same name.
func (s *slots) newSession(slot uint32) locktable.Session {
	return locktable.Session(s.opened.Add(1)<<24 | uint64(slot) + 1)
}

func slotOf(s locktable.Session) uint32 { return uint32(s&(1<<24-1)) - 1 }

// add makes a connection known. Its slot was taken before.
func (s *slots) add(c *conn) { s.conns[slotOf(c.session)].Store(c) }

// remove forgets a connection, but for its client if that may hold a lock. The slot stays taken.
func (s *slots) remove(c *conn) {
	slot := slotOf(c.session)
	if c.out.wasGranted() {
		client := c.client()
		client.Gone = true
		s.departed[slot].Store(&departed{c.session, client})
	}
	s.conns[slot].Store(nil)
}

// connOf returns the connection of a session, nil if it has ended.
func (s *slots) connOf(session locktable.Session) *conn {
	c := s.conns[slotOf(session)].Load()
	if c == nil || c.session != session {
		return nil
	}
	return c
}

// clientOf describes the connection of a session, as far as it is known.
func (s *slots) clientOf(session locktable.Session) Client {
	if session == 0 {
		return Client{}
	}
	if c := s.connOf(session); c != nil {
		return c.client()
	}
	d := s.departed[slotOf(session)].Load()
	if d != nil && d.session == session {
		return d.client
	}
	return Client{}
}

// each calls f for every connection.
func (s *slots) each(f func(*conn)) {
	for i := range s.conns {
		if c := s.conns[i].Load(); c != nil {
			f(c)
		}
	}
}

// takeSlot returns a free slot, and closes a restricted connection if there is none. It fails when the node
// stops, or when giveUp fires, which may be nil.
func (n *Node) takeSlot(giveUp <-chan time.Time) (slot uint32, ok bool) {
	select {
	case slot = <-n.slots.free:
		return slot, true
	default:
	}
	for {
		n.evictOne()
		select {
		case slot = <-n.slots.free:
			return slot, true
		case <-time.After(evictEvery):
		case <-giveUp:
			return 0, false
		case <-n.stopped:
			return 0, false
		}
	}
}

func (n *Node) evictOne() {
	session, found := n.limits.Evict(n.now())
	if !found {
		return
	}
	if c := n.slots.connOf(session); c != nil {
		c.shut()
		time.AfterFunc(connlimit.AfterOpening, c.cut) // its client may not read
	}
}
