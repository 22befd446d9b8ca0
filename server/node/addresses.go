package node

import (
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/internal/secrets"
)

// addresses limits the connections and the wrong secrets of each address. It is not used
// for other requests than a hello.
type addresses struct {
	wrong    secrets.Wrong
	maxConns int // 0: no limit

	mu    sync.Mutex
	conns map[netip.Addr]int // open connections
}

func newAddresses(maxConns, maxWrong int) *addresses {
	return &addresses{wrong: secrets.Wrong{Max: maxWrong}, maxConns: maxConns, conns: map[netip.Addr]int{}}
}

// addressOf returns the address that a connection counts for, see [secrets.Source]. It is
// invalid if there is no limit: for loopback addresses, where proxies and load generators
// are, and for connections that are not TCP.
func addressOf(nc net.Conn) netip.Addr { return sourceOf(nc.RemoteAddr()) }

func sourceOf(remote net.Addr) netip.Addr {
	tcp, ok := remote.(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	a := tcp.AddrPort().Addr().Unmap()
	if a.IsLoopback() {
		return netip.Addr{}
	}
	return secrets.Source(a)
}

// enter counts a connection. It reports false if the address has too many already.
func (s *addresses) enter(a netip.Addr) bool {
	if s.maxConns == 0 || !a.IsValid() {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns[a] >= s.maxConns {
		return false
	}
	s.conns[a]++
	return true
}

// leave counts a connection that has ended.
func (s *addresses) leave(a netip.Addr) {
	if s.maxConns == 0 || !a.IsValid() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns[a]--; s.conns[a] == 0 {
		delete(s.conns, a)
	}
}

// wrongSecret counts a wrong secret of the address; see [secrets.Wrong.Add].
func (s *addresses) wrongSecret(a netip.Addr, secret []byte, now time.Time) (barred, begins bool) {
	if !a.IsValid() {
		return false, false
	}
	return s.wrong.Add(a, secret, now)
}

// Barred returns the addresses that gave too many different wrong secrets in the last
// minute.
func (n *Node) Barred() []netip.Addr { return n.addrs.wrong.Barred(time.Now()) }
