package connlimit

import (
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// The texts of the node's own limits.
const (
	TooMany          = "too many connections"
	TooManyOfAddress = "too many connections from this address"
)

// Limits counts the connections of a node. Any goroutine may use it.
type Limits struct {
	maxPlaces int64
	places    atomic.Int64
	rejected  atomic.Uint64

	addresses  addresses
	restricted restrictedConns
	tenants    tenantWatch
}

// New returns the limits of a node. A maxPerAddress of 0 is no limit.
func New(maxConnections, maxPerAddress int) *Limits {
	return &Limits{maxPlaces: int64(maxConnections), addresses: addresses{max: maxPerAddress, open: map[netip.Addr]int{}}}
}

// Places is how many connections have a place.
func (l *Limits) Places() int { return int(l.places.Load()) }

// Full reports whether all places are taken.
func (l *Limits) Full() bool { return l.places.Load() >= l.maxPlaces }

// Empty reports whether there is no connection, apart from those that were evicted.
func (l *Limits) Empty() bool { return l.places.Load() == 0 && l.restricted.count() == 0 }

// Rejected is how many clients were turned away at the limit of the node or of their address.
func (l *Limits) Rejected() uint64 { return l.rejected.Load() }

// CountRejection counts a client that was turned away before it had a Conn.
func (l *Limits) CountRejection() { l.rejected.Add(1) }

// EnterAddress counts a connection for its address alone, as the HTTP server does. It reports false if the address
// has too many already. LeaveAddress undoes it.
func (l *Limits) EnterAddress(a netip.Addr) bool { return l.addresses.enter(a) }

// LeaveAddress follows an EnterAddress that has reported true.
func (l *Limits) LeaveAddress(a netip.Addr) { l.addresses.leave(a) }

// takePlace counts a connection for the node and its address. It returns the limit that forbids this, or "".
func (l *Limits) takePlace(a netip.Addr) (exceeded string) {
	if !l.addresses.enter(a) {
		return TooManyOfAddress
	}
	if !increaseBelow(&l.places, l.maxPlaces) {
		l.addresses.leave(a)
		return TooMany
	}
	return ""
}

func (l *Limits) freePlace(a netip.Addr) {
	l.places.Add(-1)
	l.addresses.leave(a)
}

// increaseBelow adds 1 unless the count has reached the limit. The count never exceeds it, not even for a moment, so
// a connection that is refused can't cause the refusal of another.
func increaseBelow(count *atomic.Int64, limit int64) bool {
	for {
		old := count.Load()
		if old >= limit {
			return false
		}
		if count.CompareAndSwap(old, old+1) {
			return true
		}
	}
}

// addresses counts the connections of each address.
type addresses struct {
	max int // 0: no limit

	mu   sync.Mutex
	open map[netip.Addr]int
}

func (s *addresses) counts(a netip.Addr) bool { return s.max != 0 && a.IsValid() }

func (s *addresses) enter(a netip.Addr) bool {
	if !s.counts(a) {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[a] >= s.max {
		return false
	}
	s.open[a]++
	return true
}

func (s *addresses) leave(a netip.Addr) {
	if !s.counts(a) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[a]--
	if s.open[a] == 0 {
		delete(s.open, a)
	}
}

// SetAddress tells the address of a connection that was opened without one: a proxy has named its client.
func (c *Conn) SetAddress(now locktable.Time, a netip.Addr) {
	if c.hasPlace() && !c.limits.addresses.enter(a) {
		c.leavePlace()
		c.restrict(now, TooManyOfAddress)
	}
	c.addr = a
}

// SetAccount counts the connection for an account, which may be nil, instead of the one before.
func (c *Conn) SetAccount(now locktable.Time, a *accounts.Account) {
	c.account = a
	c.seekPlace(now)
}

// seekPlace gives the connection a place if all limits allow that now, and restricts it otherwise.
func (c *Conn) seekPlace(now locktable.Time) {
	exceeded := c.enter()
	switch {
	case exceeded != "":
		c.restrict(now, exceeded)
	case c.OverLimit():
		c.limits.restricted.remove(c)
		c.state = Placed
	case c.state == Closed:
		c.state = Placed
	}
}

// enter counts the connection for the node, its address and its account. If a limit forbids that, it counts for none
// of them: so an account over its limit leaves the places to others.
func (c *Conn) enter() (exceeded string) {
	if !c.hasPlace() {
		exceeded = c.limits.takePlace(c.addr)
	}
	if exceeded != "" {
		return exceeded
	}
	exceeded = c.enterAccount()
	if exceeded != "" {
		c.limits.freePlace(c.addr)
	}
	return exceeded
}

func (c *Conn) enterAccount() (exceeded string) {
	a := c.account
	if a == c.countsFor {
		return ""
	}
	c.leaveAccount()
	if a == nil {
		return ""
	}
	rules := a.Rules()
	if rules == nil || rules.MaxConnections <= 0 {
		a.Connections.Add(1)
	} else if !increaseBelow(&a.Connections, rules.MaxConnections) {
		return fmt.Sprintf("account %s has max-connections (%d) open: close some, or ask for more", a.Name, rules.MaxConnections)
	}
	c.countsFor = a
	return ""
}

func (c *Conn) leaveAccount() {
	if c.countsFor != nil {
		c.countsFor.Connections.Add(-1)
		c.countsFor = nil
	}
}

// leavePlace undoes enter. The caller sets the next state.
func (c *Conn) leavePlace() {
	if c.hasPlace() {
		c.leaveAccount()
		c.limits.freePlace(c.addr)
	}
}
