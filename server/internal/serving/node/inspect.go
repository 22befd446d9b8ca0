package node

import (
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/peers/transport"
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
		g := Grant{Token: h.Token, Since: wall.at(h.Since), Until: wall.at(h.Until), Holder: n.client(h.Session, h.Owner), Share: h.Share, Value: h.Value, Record: h.Record, Breaking: h.SoftBroken}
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
// came without a hello.
func (n *Node) client(s locktable.Session, o *locktable.Owner) Client {
	client := n.slots.clientOf(s)
	if o != nil && o.Client != "" {
		client.Name = o.Client
	}
	if o != nil && o.Addr.IsValid() {
		client.Addr = o.Addr.String()
	}
	return client
}

func (c *conn) client() Client {
	return Client{Name: c.clientName(), Addr: transport.Remote(c.nc)}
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
	case contract.Serve:
		return true, ""
	case contract.Redirect:
		return false, string(sh.active)
	}
	return false, ""
}
