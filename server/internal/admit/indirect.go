package admit

import (
	"sync"

	"github.com/stile-lock/stile/server/locktable"
)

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
