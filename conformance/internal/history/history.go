// Package history checks what clients have seen of a server or a cluster against SPEC.md. It is pure: package
// workload records a [History], and [History.Check] returns the first rule that the history breaks.
//
// The check relies on two times of each request: the request was sent after the first, and its answer was read
// before the second. So a slow machine can make the check miss a mistake, but can't cause a finding about safety.
//
// safety.go checks that no lease ends early and that tokens rise. progress.go checks that keys become free.
// split.go says what a partition may cost.
package history

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// Never is the time of an event that has not happened.
const Never = time.Duration(math.MaxInt64 / 2)

// History is what the clients of one workload have seen, and what was done to the nodes.
type History struct {
	Calls  []*Call // in the order in which they were sent
	Faults []Fault
	Splits []Split
	Now    time.Duration // when the history was taken
	Promises
}

// Promises holds what the check may demand of the target.
type Promises struct {
	// Quorum says that no fault loses an answered change (SPEC.md 12.7).
	Quorum bool
	// Replicated is how long before a crash or a pause a change must have been answered to survive without Quorum
	// (SPEC.md 12.6).
	Replicated time.Duration
	// Merged is how long after a pause two nodes may still have different tables.
	Merged time.Duration
	// Late is how late a lease may end, and a free key may reach its waiter.
	Late time.Duration
}

// Fault is a crash or a pause of a node. A stop is no Fault, because a handoff loses nothing (SPEC.md 12.1).
type Fault struct {
	Node int
	// The signal took effect between Before and After.
	Before, After time.Duration
	// Resumed is 0 for a crash. For a pause it is just before the node runs again, or Never until then.
	Resumed time.Duration
}

// Request is what a client asks for.
type Request struct {
	Op          protocol.Op
	Key         string
	Wait, Lease time.Duration
	// Token names the grant that the request is about. It is not sent in a C, in a W without a Wait, and in an A that
	// repeats a nonce. A node that has the grant answers the last two with this token.
	Token uint64
	Share int // the same for all acquires of a key; 0 for a lock
	Nonce string
	Value string // not escaped; in a W, it is the value that the client expects
}

// Answer is what a node has answered. Its Op is 0 if there is no answer.
type Answer struct {
	Op    protocol.Op
	Token uint64
	Lease time.Duration
	Code  protocol.Code
	Value string
	Line  string
}

// Call is one request on one connection. A client that asks again makes a new Call.
type Call struct {
	Request
	Answer     Answer
	Number     int // its place among the calls
	Connection int
	Node       int
	// Sent is just before the request was written. Ended is just after its answer was read or its connection ended.
	Sent, Ended time.Duration
	// Left is when the client stopped waiting for an answer that had not come.
	Left time.Duration
}

// Line is the request as it is sent, with its LF.
func (r Request) Line() []byte {
	if r.Op == 'W' && r.Wait == 0 {
		return []byte("W " + r.Key + "\n")
	}
	return protocol.AppendRequest(nil, &protocol.Request{
		Op: r.Op, Key: []byte(r.Key), Wait: r.Wait, Lease: r.Lease, Token: r.Token,
		Nonce: []byte(r.Nonce), Share: uint16(r.Share), Value: protocol.AppendEscaped(nil, []byte(r.Value)),
	})
}

// renews reports whether the request gives its grant a new lease.
func (r Request) renews() bool { return r.Op == 'K' || r.Op == 'F' }

// longestLease is the lease that was asked for. A node's default may have any length.
func (r Request) longestLease() time.Duration { return cmp.Or(r.Lease, protocol.MaxSeconds) }

// Granted reports whether the answer is a new grant. A repeated answer is none (SPEC.md 9.5).
func (c *Call) Granted() bool { return c.Answer.Op == 'A' && c.Answer.Token != c.Token }

// refused reports whether the node has not looked at the key, so that the call had no effect (SPEC.md 5.4, 12.2).
func (c *Call) refused() bool {
	switch c.Answer.Op {
	case 'M':
		return true
	case 'E':
		return c.Answer.Code != protocol.CodeNotHeld && c.Answer.Code != protocol.CodeSpent
	}
	return false
}

// answered reports whether the client got the answer while it waited.
func (c *Call) answered() bool { return c.Answer.Op != 0 && c.Left == Never }

// losable reports whether a fault may have lost the change of a call, which took effect at the given time or later.
func (h *History) losable(c *Call, earliest time.Duration) bool {
	if h.Quorum {
		return false
	}
	for _, f := range h.Faults {
		began := c.Sent
		if f.Resumed != 0 {
			began = min(earliest, c.Ended) // a node that wakes up must not serve its old waiters (SPEC.md 12.5)
		}
		if began <= f.After && c.Ended >= f.Before-h.Replicated {
			return true
		}
	}
	return false
}

// beforeMerge reports whether some node may lack the change of a call until two tables are merged (SPEC.md 12.6).
func (h *History) beforeMerge(c *Call) bool {
	paused := func(f Fault) bool { return f.Resumed != 0 && c.Ended >= f.Before && c.Sent <= f.Resumed+h.Merged }
	split := func(s Split) bool { return h.oneSided(c, s) }
	return !h.Quorum && (slices.ContainsFunc(h.Faults, paused) || slices.ContainsFunc(h.Splits, split))
}

// spansPause reports whether a call was open at a node while that node was paused.
func (h *History) spansPause(c *Call) bool {
	for _, f := range h.Faults {
		if c.Node == f.Node && c.Sent <= f.Resumed && c.Ended >= f.Before {
			return true
		}
	}
	return false
}
