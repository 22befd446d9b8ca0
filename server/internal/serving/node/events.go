package node

import (
	"slices"
	"sync"
	"time"
)

// Kinds of events.
const (
	EventRole   = "role"
	EventActive = "active"
	EventBreak  = "break"
)

// Event is something that operators should know of: the node's role has changed, another
// node has become active, or an operator has broken a lock.
type Event struct {
	Time time.Time
	Kind string

	// EventRole: the new role, the reason, and the highest epoch that the node knows.
	Role, Reason string
	Epoch        uint32

	// EventActive: the address of the node that became active. Epoch is that of its term.
	Active string

	// EventBreak: the grant that was ended and its holder, the token of the next holder (0:
	// there is none), and the address of the operator.
	Key              []byte
	Token, NextToken uint64
	Client, Addr     string
	By               string
	Account          string // whose secret has broken the lock; "" for that of an operator
	Soft             bool   // see Node.BreakSoftly
}

// KeptEvents is how many events are kept: the latest ones, unless an account has more than its share.
const KeptEvents = 100

// History has the latest events. The zero value is ready to use.
type History struct {
	mu     sync.Mutex
	events []Event // oldest first
}

// Add adds an event.
func (l *History) Add(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.events) == KeptEvents {
		i := l.dispensable()
		l.events = slices.Delete(l.events, i, i+1)
	}
	l.events = append(l.events, e)
}

// dispensable returns the oldest event of the account with the most events. The node's own count like an account's.
// So an account that breaks many locks can't make the node forget a failover.
func (l *History) dispensable() int {
	counts, most := map[string]int{}, 0
	for i := range l.events {
		counts[l.events[i].Account]++
		most = max(most, counts[l.events[i].Account])
	}
	return slices.IndexFunc(l.events, func(e Event) bool { return counts[e.Account] == most })
}

// Last returns the events, the latest first.
func (l *History) Last() []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := make([]Event, 0, len(l.events))
	for i := len(l.events) - 1; i >= 0; i-- {
		last = append(last, l.events[i])
	}
	return last
}
