package admit

import (
	"slices"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

const (
	// frozenAfter is how long a client must have sent nothing. One that waits sends a ping every second.
	frozenAfter = 5 * time.Second

	// prefixLen is how many characters all nonces of a client have in common (SPEC.md 9.8).
	prefixLen = 16
	// maxConnectionsOfClient bounds the work for a stall. Each further connection counts as a client of its own.
	// An official client needs about 100 for all the calls that it may have.
	maxConnectionsOfClient = 256
)

// Connection is one that has brought an acquire with a nonce.
type Connection interface {
	// LastRead returns when its last byte came. It must not block.
	LastRead() locktable.Time
}

// Clients knows which connections belong to the same client. It is safe for concurrent use.
type Clients struct {
	mu        sync.Mutex
	bySession map[locktable.Session]*client
	byID      map[clientID]*client
}

// clientID is the same for all requests of a client. The name alone would not do, because containers may repeat it.
type clientID struct {
	prefix        [prefixLen]byte
	account, name string
}

type client struct {
	id          clientID
	connections []member
}

type member struct {
	Connection
	session locktable.Session
}

// idOf reports false for a nonce that has no room for a prefix and a counter. The owner may be nil.
func idOf(nonce []byte, owner *locktable.Owner) (id clientID, ok bool) {
	if len(nonce) <= prefixLen {
		return id, false
	}
	id.prefix = [prefixLen]byte(nonce)
	if owner != nil {
		id.account, id.name = owner.Account, owner.Client
	}
	return id, true
}

// Add is called once for a connection, before its first acquire with a nonce is admitted.
func (cs *Clients) Add(session locktable.Session, nonce []byte, owner *locktable.Owner, conn Connection) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.bySession == nil {
		cs.bySession = map[locktable.Session]*client{}
		cs.byID = map[clientID]*client{}
	}
	c := cs.clientFor(nonce, owner)
	c.connections = append(c.connections, member{conn, session})
	cs.bySession[session] = c
}

func (cs *Clients) clientFor(nonce []byte, owner *locktable.Owner) *client {
	id, hasID := idOf(nonce, owner)
	known := cs.byID[id]
	switch {
	case !hasID:
		return &client{}
	case known == nil:
		cs.byID[id] = &client{id: id}
		return cs.byID[id]
	case len(known.connections) == maxConnectionsOfClient:
		return &client{}
	}
	return known
}

// Remove forgets a connection that has ended, if it was added.
func (cs *Clients) Remove(session locktable.Session) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c := cs.bySession[session]
	if c == nil {
		return
	}
	delete(cs.bySession, session)
	c.connections = slices.DeleteFunc(c.connections, func(m member) bool { return m.session == session })
	if len(c.connections) == 0 && cs.byID[c.id] == c {
		delete(cs.byID, c.id)
	}
}

// ofFrozenHolder returns the connections of the client that has caused a stall, if it is frozen.
func (cs *Clients) ofFrozenHolder(now locktable.Time, stall *locktable.Stall) (sessions []locktable.Session) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	holder := cs.holderOf(stall)
	if holder == nil || !holder.isFrozen(now) {
		return nil
	}
	for _, m := range holder.connections {
		sessions = append(sessions, m.session)
	}
	return sessions
}

// holderOf returns nil if the holder has no connection with nonces. The nonce finds it also after a failover, or if
// the connection of the grant has ended.
func (cs *Clients) holderOf(stall *locktable.Stall) *client {
	id, hasID := idOf(stall.Nonce.Bytes(), stall.Owner)
	if hasID && cs.byID[id] != nil {
		return cs.byID[id]
	}
	return cs.bySession[stall.Session]
}

func (c *client) isFrozen(now locktable.Time) bool {
	isLively := func(m member) bool { return now-m.LastRead() < locktable.Time(frozenAfter) }
	return !slices.ContainsFunc(c.connections, isLively)
}
