package node

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/stile-lock/stile/server/cluster"
	"github.com/stile-lock/stile/server/locktable"
	"github.com/stile-lock/stile/server/transport"
)

// Key is a held key, for operators.
type Key struct {
	Key     []byte
	Grant           // the first one
	Holders int     // how many there are; more than one can share a key
	Others  []Grant // the next ones, in the order of their tokens
	Waiting int
	Waiters []Waiter // the first ones in the queue, in order
}

// Grant is a holder of a key.
type Grant struct {
	Token uint64
	// Since is when the key was granted; see locktable.Holder.
	Since, Until time.Time
	Holder       Client
	Share        uint16 // how many may hold the key together, as in protocol.Request
	Account      string // "" if it has none
	Value        string
	Record       bool // the holder has finished, and left it behind
	Breaking     bool // it can't be renewed; see BreakSoftly
}

// Waiter is a client that waits for a key.
type Waiter struct {
	Client
	Since time.Time
	Until time.Time // zero: no limit
	Share uint16    // as in Grant
}

// Client is a holder or a waiter.
type Client struct {
	Name string // from the hello before its acquire
	Addr string // of a caller over HTTP, or of its latest connection to this node; "" if that is unknown
	Gone bool   // it has disconnected, but still holds its locks
}

// Key returns one key with its first waiters, and as many of its further holders. It reports
// false if the key is not held.
func (n *Node) Key(key []byte, waiters int) (Key, bool) { return n.look(key, waiters, n.wall()) }

// look returns a key. It reports false if the key is not held.
func (n *Node) look(key []byte, waiters int, wall wall) (Key, bool) {
	sh := n.shardOfKey(key)
	sh.mu.Lock()
	h, first, ok := sh.table.Look(key, waiters)
	holders := sh.table.Holders(key, 1+waiters)
	sh.mu.Unlock()
	if !ok {
		return Key{}, false
	}
	k := Key{Key: key, Holders: h.Holders, Waiting: h.Waiting}
	for i, h := range holders {
		g := Grant{Token: h.Token, Since: wall.at(h.Since), Until: wall.at(h.Until), Holder: n.client(h.Session, h.Owner), Share: h.Share, Value: h.Value, Record: h.Record, Breaking: h.Revoked}
		if h.Owner != nil {
			g.Account = h.Owner.Account
		}
		if i == 0 {
			k.Grant = g
		} else {
			k.Others = append(k.Others, g)
		}
	}
	for _, q := range first {
		w := Waiter{Client: n.client(q.Session, q.Owner), Since: wall.at(q.Since), Share: q.Share}
		if q.Until != locktable.Never {
			w.Until = wall.at(q.Until)
		}
		k.Waiters = append(k.Waiters, w)
	}
	return k, true
}

// wall converts times of the lock table to the wall clock. One is used for all times of an
// answer, so that equal ones stay equal.
type wall struct{ origin time.Time }

func (n *Node) wall() wall { return wall{time.Now().Round(0).Add(-time.Duration(n.now()))} }

func (w wall) at(t locktable.Time) time.Time { return w.origin.Add(time.Duration(t)) }

// client describes a holder or a waiter. The name and an HTTP caller's address belong to the request: the
// connection may be gone, at another node, or in use for other callers over HTTP. The owner is nil if the request
// came without a hello, or from another node below cluster version 3.
func (n *Node) client(s locktable.Session, o *locktable.Owner) Client {
	client := n.connected(s)
	if o != nil && o.Client != "" {
		client.Name = o.Client
	}
	if o != nil && o.Addr.IsValid() {
		client.Addr = o.Addr.String()
	}
	return client
}

// connected describes the connection of a session, as far as it is known.
func (n *Node) connected(s locktable.Session) Client {
	if s == 0 {
		return Client{}
	}
	if c := n.connOf(s); c != nil {
		return c.client()
	}
	if slot := slotOf(s); int(slot) < len(n.departed) {
		if d := n.departed[slot].Load(); d != nil && d.session == s {
			return d.client
		}
	}
	return Client{}
}

// departed is a client whose connection has ended. It was granted a key, and may still hold it.
type departed struct {
	session locktable.Session
	client  Client
}

func (c *conn) client() Client {
	client := Client{Addr: transport.Remote(c.nc)}
	if name := c.name.Load(); name != nil {
		client.Name = *name
	}
	return client
}

// Serving reports whether the node serves clients. If not, it returns the address of the
// active node, if it is known.
func (n *Node) Serving() (serves bool, active string) {
	sh := n.shards[0]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.serving()
}

// serving is Serving. It is called with the lock held.
func (sh *shard) serving() (serves bool, active string) {
	switch sh.admit.Mode {
	case cluster.Serve:
		return true, ""
	case cluster.Redirect:
		return false, string(sh.active)
	}
	return false, ""
}

var (
	// ErrNotHeld: the key is not held.
	ErrNotHeld = errors.New("node: the key is not held")
	// ErrOtherToken: the key is held under another token.
	ErrOtherToken = errors.New("node: the key is held under another token")
	// ErrNotActive: another node is active.
	ErrNotActive = errors.New("node: another node is active")
	// ErrNoActive: the node can't change its lock table at the moment.
	ErrNoActive = errors.New("node: the lock table can't be changed at the moment")
	// ErrOldCluster: some node could not follow a soft break.
	ErrOldCluster = errors.New("node: a soft break needs cluster version 4")
	// ErrUncertain: the lock was broken, but the standbys have not confirmed that. If this
	// node fails now, the old holder may have the lock again.
	ErrUncertain = errors.New("node: the lock was broken, but the standbys have not confirmed that")
)

// Broken is the result of Break.
type Broken struct {
	Holder Client
	Token  uint64 // of the holder; with ErrOtherToken: of the first one
	Next   uint64 // of the next holder; 0: nobody was granted the key
	Active string // with ErrNotActive: the address of the active node, if it is known

	EndsIn time.Duration // after a soft break: what is left of the lease
}

// Break ends the grant with the token, as if its lease had ended. In sync mode it returns when
// the standbys have that, or with ErrUncertain when ctx ends first or the node loses its role.
func (n *Node) Break(ctx context.Context, key []byte, token uint64) (b Broken, err error) {
	return n.BreakBy(ctx, key, token, "")
}

// BreakBy is Break, and tells the record who has asked for it.
func (n *Node) BreakBy(ctx context.Context, key []byte, token uint64, by string) (b Broken, err error) {
	return n.breakLock(ctx, key, token, by, false)
}

// BreakSoftly is BreakBy, but only refuses the holder's renewals. The key passes on when the holder releases it, or when
// its lease ends.
func (n *Node) BreakSoftly(ctx context.Context, key []byte, token uint64, by string) (b Broken, err error) {
	return n.breakLock(ctx, key, token, by, true)
}

func (n *Node) breakLock(ctx context.Context, key []byte, token uint64, by string, soft bool) (b Broken, err error) {
	n.waitForLoop()
	now, sh := n.now(), n.shardOfKey(key)
	var t toFlush
	sh.lock(&t)
	if soft && sh.admit.Mode == cluster.Serve && !sh.admit.CanRevoke() {
		sh.unlock()
		return b, ErrOldCluster
	}
	holders, end := sh.table.Holders(key, math.MaxInt), sh.admit.Break
	if soft {
		end = sh.admit.Revoke
	}
	holder, next, ok := end(now, key, token, by)
	if !ok {
		_, b.Active = sh.serving()
	}
	redirects := sh.admit.Mode == cluster.Redirect
	sh.deliver()
	log, pos := sh.log, sh.pos
	sh.unlock()
	t.flush()
	b.Token, b.Next = holder, next
	switch {
	case redirects:
		return b, ErrNotActive
	case !ok:
		return b, ErrNoActive
	case holder == 0:
		return b, ErrNotHeld
	case holder != token:
		return b, ErrOtherToken
	}
	for _, h := range holders {
		if h.Token == token {
			b.Holder = n.client(h.Session, h.Owner)
			if soft && !h.Record {
				b.EndsIn = max(0, time.Duration(h.Until-now))
			}
		}
	}
	if !n.sync {
		return b, nil
	}
	for progressed := n.progressed.next(); n.committed.Load() < pos; progressed = n.progressed.next() {
		select {
		case <-ctx.Done():
			return b, ErrUncertain
		case <-progressed:
		}
	}
	// A node that is no longer active counts everything as committed.
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.log != log {
		return b, ErrUncertain
	}
	return b, nil
}
