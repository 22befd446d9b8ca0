package connlimit

import (
	"container/list"
	"net/netip"
	"sync"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// Every connection needs a slot of the node. A restricted one uses a slot that no other connection needs, and
// gives it up when one does.

const (
	// ExtraSlots is how many more slots than places a node has.
	ExtraSlots = 64
	// fairShare is how many restricted connections of one source get AfterOpening to renew when slots are short.
	fairShare = ExtraSlots / 4
)

// stage is how far a connection has come.
type stage uint8

const (
	// maybePeer is never evicted: another node would take a connection that is closed without an answer for
	// the end of this node.
	maybePeer stage = iota
	client
	lingering // it has all its answers (SPEC.md 11.4)
)

// MarkClient tells that no other node has opened the connection.
func (c *Conn) MarkClient() { c.setStage(client) }

// MarkLingering tells that the connection has all its answers, and only waits for the client to close it.
func (c *Conn) MarkLingering() { c.setStage(lingering) }

func (c *Conn) setStage(s stage) {
	c.stage = s
	if c.OverLimit() {
		c.limits.restricted.update(c)
	}
}

// Evicted reports whether Evict has chosen the connection. Any goroutine may call it.
func (c *Conn) Evicted() bool { return c.evicted.Load() }

// Evict chooses a restricted connection that the caller must close: the oldest one that has had its time, or whose
// source has more than its share. So a flood replaces its own connections, and not those of other holders.
func (l *Limits) Evict(now locktable.Time) (session locktable.Session, found bool) {
	s := &l.restricted
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := s.byAge.Front(); e != nil; e = e.Next() {
		r := e.Value.(*restrictedConn)
		if s.mayEvict(r, now) {
			s.removeLocked(r.conn)
			r.conn.evicted.Store(true)
			return r.conn.session, true
		}
	}
	return 0, false
}

// source is the account or the address of a restricted connection.
type source struct {
	account *accounts.Account
	addr    netip.Addr // if there is no account
}

func (c *Conn) source() source {
	if c.account != nil {
		return source{account: c.account}
	}
	return source{addr: c.addr}
}

// restrictedConn is a copy of what other goroutines need to know of a connection.
type restrictedConn struct {
	conn   *Conn
	source source
	stage  stage
	since  locktable.Time
}

// restrictedConns has the restricted connections of a node that are not evicted.
type restrictedConns struct {
	mu       sync.Mutex
	byAge    list.List // of *restrictedConn, the oldest first
	byConn   map[*Conn]*list.Element
	bySource map[source]int
}

func (s *restrictedConns) mayEvict(r *restrictedConn, now locktable.Time) bool {
	if r.stage != client {
		return r.stage == lingering
	}
	hadItsTime := now-r.since >= locktable.Time(AfterOpening)
	return hadItsTime || s.bySource[r.source] > fairShare
}

// add adds a connection, or updates it. Its reader calls it.
func (s *restrictedConns) add(c *Conn, now locktable.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byConn == nil {
		s.byConn, s.bySource = map[*Conn]*list.Element{}, map[source]int{}
	}
	if s.byConn[c] == nil && !c.evicted.Load() {
		s.byConn[c] = s.byAge.PushBack(&restrictedConn{conn: c, source: c.source(), since: now})
		s.bySource[c.source()]++
	}
	s.updateLocked(c)
}

// update copies the source and the stage of a connection. Its reader calls it.
func (s *restrictedConns) update(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.updateLocked(c)
}

func (s *restrictedConns) updateLocked(c *Conn) {
	e := s.byConn[c]
	if e == nil {
		return
	}
	r := e.Value.(*restrictedConn)
	s.uncount(r.source)
	r.source, r.stage = c.source(), c.stage
	s.bySource[r.source]++
}

func (s *restrictedConns) remove(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeLocked(c)
}

func (s *restrictedConns) removeLocked(c *Conn) {
	e := s.byConn[c]
	if e != nil {
		s.uncount(s.byAge.Remove(e).(*restrictedConn).source)
		delete(s.byConn, c)
	}
}

func (s *restrictedConns) uncount(from source) {
	s.bySource[from]--
	if s.bySource[from] == 0 {
		delete(s.bySource, from)
	}
}

func (s *restrictedConns) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byConn)
}
