package connlimit

import (
	"net/netip"
	"sync/atomic"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// State is what the limits allow a connection.
type State uint8

const (
	// Closed is the state before Open, and after Close.
	Closed State = iota
	// Placed is within all limits. The connection has a place: it counts for the node, its address and its account.
	Placed
	// Paused has a place too, but its acquires, watches and cancels are postponed.
	Paused
	// Restricted is over a limit. The connection counts for nothing, and may only renew and release locks.
	Restricted
	// AwaitingPlace is Restricted with one request for more, which is served if a place becomes free in time.
	AwaitingPlace
	// Refused is Restricted, and will be told of the limit.
	Refused
)

// Conn is the state of a connection. Only the connection's reader uses it, unless a method says otherwise.
type Conn struct {
	limits  *Limits
	session locktable.Session
	addr    netip.Addr        // invalid: there is no limit for it
	account *accounts.Account // may be nil

	state    State
	deadline locktable.Time
	kept     [][]byte // the lines that are postponed, or the one that awaits a place

	countsFor   *accounts.Account
	exceeded    string // the limit, while the connection is over one
	changedLock bool   // since then it has sent a release, keep, cancel or finish
	saidHello   bool
	stage       stage

	evicted  atomic.Bool
	refusals atomic.Int32 // for its account, that are not charged yet
}

// Open counts a new connection from an address, or restricts it.
func (c *Conn) Open(l *Limits, now locktable.Time, session locktable.Session, addr netip.Addr) {
	c.limits = l
	c.session = session
	c.addr = addr
	c.seekPlace(now)
}

// Close ends all that the connection counts for.
func (c *Conn) Close() {
	if c.OverLimit() {
		c.limits.restricted.remove(c)
	}
	c.leavePlace()
	c.state = Closed
}

// State returns the present state.
func (c *Conn) State() State { return c.state }

func (c *Conn) hasPlace() bool { return c.state == Placed || c.state == Paused }

// OverLimit reports whether the state is Restricted, AwaitingPlace or Refused.
func (c *Conn) OverLimit() bool { return c.state >= Restricted }

// Line is a line that was read and parsed.
type Line struct {
	Text      []byte
	Request   *protocol.Request
	Malformed bool

	Authorized  bool // the connection needs no secret, or has given it
	SameAccount bool // the line is a hello with a secret of the connection's account
}

// Verdict is what becomes of a line.
type Verdict uint8

const (
	// Serve has the line handled at once.
	Serve Verdict = iota
	// Skip leaves it without an effect and an answer. EndPause or LookForPlace may return it later.
	Skip
	// ServeAfterPause has it handled after EndPause. Nothing is read meanwhile.
	ServeAfterPause
)

// Screen decides about a line. In the state Placed it always says Serve, so the reader need not ask then.
func (c *Conn) Screen(now locktable.Time, line Line) Verdict {
	switch {
	case c.state == Paused:
		return c.screenPaused(line)
	case c.OverLimit():
		return c.screenRestricted(now, line)
	}
	return Serve
}

// WakeUpAt returns when the reader has to stop waiting for input, 0 for never. It then calls EndPause in the state
// Paused, and LookForPlace in any other.
func (c *Conn) WakeUpAt(now locktable.Time) locktable.Time {
	switch {
	case c.state == AwaitingPlace:
		return min(c.deadline, now+locktable.Time(lookEvery))
	case c.state == Paused, c.OverLimit():
		return c.deadline
	}
	return 0
}

// needsToken reports whether only the holder of a lock sends the op.
func needsToken(op protocol.Op) bool {
	return op == protocol.OpRelease || op == protocol.OpKeep || op == protocol.OpFinish || op == protocol.OpUntie
}
