// Package contract is what the two ways to choose the active node have in common: package cluster,
// which goes by priority alone, and package quorum, which needs a majority. Each has a [Member]. The
// node and the simulator run either of them, and the rest of the server knows neither.
//
//   - member.go: what the owner of a member calls
//   - environment.go: what a member calls
//   - mode.go, status.go: what a member decides, and what operators see of it
//   - durability.go: the mode that the settings choose
//   - rounds.go: the bound of a member's loops
//   - backoff.go: how long to wait after repeated failures
//   - peers.go: the list of peers (priority-failover.md 11)
package contract

import (
	"errors"
	"time"

	"github.com/stile-lock/stile/server/internal/core/replication"
)

// Time is the node's monotonic clock. It also runs while the machine sleeps.
// Its origin does not matter, but it is always above 0.
type Time = time.Duration

// Member decides the role of one node, and keeps its lock table in step with the cluster. Its owner
// calls it from one goroutine, except for Next and KickAll, which are safe for any.
//
// What only one kind of member asks of its environment is answered to that kind, not through this interface.
type Member interface {
	// Tick lets time pass. It is due at least every quarter of a heartbeat.
	Tick(now Time)
	// LastLook is the time of the latest call that looked at the clock. Everything that follows from
	// that time, such as a pause before it, is done.
	LastLook() Time
	// Stop makes the node hand off its role; Environment.Done follows.
	Stop(now Time)
	// HandOff asks the active node to pass its role to a node, or to AnyNode, which keeps it. It
	// returns that node's id, or why it can't take the role.
	HandOff(now Time, to int) (id uint8, err error)

	// Hello returns the first message of a new link.
	Hello() []byte
	// Introduce reports the highest cluster version that a peer allows. It precedes the LinkUp of
	// each connection that this node has dialed.
	Introduce(peer uint8, speaks int)
	// LinkUp reports a connection whose handshake is complete. out is the one that this node dialed
	// and sends on, else it is the one that it receives on. gen identifies it. After an error the
	// connection is reset.
	LinkUp(now Time, peer uint8, out bool, gen uint64, hello []byte) error
	// LinkDown reports the end of a connection. ended: the peer's kernel closed it in good order, as
	// it does when a process ends.
	LinkDown(now Time, peer uint8, out bool, gen uint64, ended bool)
	// DialFailed reports that a peer could not be reached. refused: no process listens there.
	// incompatible: a node answered, but no link is possible. If neither is set there was no answer.
	DialFailed(now Time, peer uint8, refused, incompatible bool)
	// Receive takes a message or a frame from a peer. It does not keep the payload.
	Receive(now Time, peer uint8, payload []byte)
	// Next appends the next frame for the peer to buf, if there is one, with about `most` bytes of
	// data. overrun is 0, or what a member that sends streams wants to be told by its Overrun.
	Next(peer uint8, most int, buf []byte) (frame []byte, ok bool, overrun uint64)
	// KickAll reports that the log of changes has grown.
	KickAll()

	// TookEpoch answers Environment.TakeEpoch. The epoch's tokens begin after start.
	TookEpoch(now Time, op uint64, e replication.Epoch, start uint32, err error)
	// WantEpoch reports that most tokens of the present epoch are used.
	WantEpoch(now Time)

	Role() Role
	// Version is the cluster version that the nodes have agreed on, as far as this node knows. It never falls. It can be
	// below versions.Oldest until this node is active or a peer tells it, although the node runs at that version.
	Version() int
	// Other returns the id and the term of another node that is active, or was so last.
	Other() (id uint8, term replication.Epoch, ok bool)
	Status() Status
	// Addr is the address of a node, also for clients. It is empty if it is unknown.
	Addr(id uint8) string
	// CutOff reports whether clients are redirected to a node that this one has not reached for about two failure
	// timeouts. That is longer than a failover takes.
	CutOff() bool
}

// AnyNode lets HandOff choose the successor.
const AnyNode = -1

// RequestLasts is for how long a node tries to hand its role off after HandOff.
const RequestLasts = 3 * time.Second

// ErrNotActive is an error of HandOff.
var ErrNotActive = errors.New("this node is not active")
