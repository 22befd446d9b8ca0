package admit

import (
	"sync"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/accounts"
	"github.com/stile-lock/stile/server/internal/versions"
	"github.com/stile-lock/stile/server/locktable"
)

// Exit is the proven end of a client's process (SPEC.md 4.10).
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

// LifelineRefusal returns the code with which the cluster version refuses a lifeline, or 0.
func (n *Node) LifelineRefusal() protocol.Code {
	switch n.support(versions.Marks) {
	case lacking:
		return protocol.CodeUnknownOp
	case unknown:
		return protocol.CodeNoActive
	default:
		return 0
	}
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
	if !s.heedsExits() {
		return 0
	}
	return s.Table.Exit(now, e.Tie, e.At+locktable.Time(e.Delay), e.applies)
}

// applies reports whether the lifeline's account has the right to end what the owner has asked for.
func (e Exit) applies(o *locktable.Owner, key []byte) bool {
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
