package admit

import (
	"sync"
	"time"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// A lifeline is a connection without a proxy, whose orderly close proves that its client's process has exited
// (SPEC.md 4.10). The node then frees the locks of that process, which is the clients' option free_after_exit. The
// lifeline names a tie, and the requests whose nonces begin with that tie belong to it.

// Exit is the end of a client's process, which its lifeline has proved.
type Exit struct {
	Tie     locktable.Tie
	Account *accounts.Account // of its lifeline; may be nil
	At      locktable.Time
	Delay   time.Duration
}

const (
	// RememberExits is how long a node keeps an exit for the case that it begins to serve.
	RememberExits = 10 * time.Second
	// maxExits bounds the work of a promotion. The leases settle the exits that are forgotten.
	maxExits = 1024
)

// exits are the latest exits, the oldest first. Their elements never change.
type exits struct {
	mu     sync.Mutex
	latest []Exit
}

// NoteExit remembers an exit for the shards that don't serve at the moment. The caller then calls Exit of each shard.
func (n *Node) NoteExit(e Exit) {
	n.exits.mu.Lock()
	defer n.exits.mu.Unlock()
	all := append(n.exits.latest, e)
	n.exits.latest = all[max(0, len(all)-maxExits):]
}

// Exit ends what is tied to a process, as far as its account has the right. It returns the number of leases that
// it has shortened. It does nothing unless the shard serves.
func (s *Shard) Exit(now locktable.Time, e Exit) (shortened int) {
	if s.Mode != contract.Serve {
		return 0
	}
	s.deferrals.cancelTied(e)
	return s.Table.Exit(now, e.Tie, e.At+locktable.Time(e.Delay), e.mayEnd)
}

// cancelTied ends the deferred acquires of a process. Otherwise they would take the places of its cancelled waiters.
func (d *deferrals) cancelTied(e Exit) {
	for _, q := range d.byNonce {
		isTied := len(q.Nonce) >= len(e.Tie) && locktable.Tie(q.Nonce) == e.Tie
		if isTied && e.mayEnd(q.Owner, q.Key) {
			d.settle(q, locktable.TimedOut, 0)
		}
	}
}

// mayEnd reports whether the lifeline's account has the right to end what the owner has asked for. Like a token, a tie
// gives no right (SPEC.md 10.5): an account that has learned the tie of another must not free its locks.
func (e Exit) mayEnd(o *locktable.Owner, key []byte) bool {
	if e.Account == nil {
		return o == nil || o.Account == ""
	}
	return o != nil && o.Account == e.Account.Name && e.Account.Rules().Allows(key, false)
}

// repeatExits is called when the shard begins to serve: no node may have served when a client ended.
func (s *Shard) repeatExits(now locktable.Time, deliver func()) {
	s.node.exits.mu.Lock()
	latest := s.node.exits.latest
	s.node.exits.mu.Unlock()
	for _, e := range latest {
		if now-e.At < locktable.Time(RememberExits) {
			deliver()
			s.Exit(now, e)
		}
	}
}

// Behind a proxy that keeps the client's IP address but not its port, the two ports are equal once in some
// thousand connections. A client that keeps trying would get a lifeline in the end, and would lose its locks
// when the proxy exits. So a port that differs settles the question for that client's tie (SPEC.md 4.10).

// indirectTies is how many such ties a node remembers at least.
const indirectTies = 16_384

// indirect has the ties of clients behind such a proxy. When the newer set is full, the older one is dropped.
type indirect struct {
	mu           sync.Mutex
	newer, older map[locktable.Tie]bool
}

// MayBeDirect takes note of an X that states the IP address which the node sees. It reports whether the
// stated port is right too, as it was in each earlier X with this tie.
func (n *Node) MayBeDirect(tie locktable.Tie, samePort bool) bool {
	s := &n.indirect
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.newer[tie] || s.older[tie]
	if samePort && !known {
		return true
	}
	if s.newer == nil || len(s.newer) == indirectTies {
		s.older = s.newer
		s.newer = map[locktable.Tie]bool{}
	}
	s.newer[tie] = true
	return false
}
