package node

import (
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// wait suspends the reader of the connection until a value arrives from the channel, or until a time. It
// reports whether the channel has ended the wait. Nothing else suspends a reader between two lines.
//
// The caller holds no shard's lock.
func (c *conn) wait(until locktable.Time, done <-chan struct{}) (received bool) {
	c.toFlush.flush() // answers to earlier requests
	var timeout <-chan time.Time
	if until != locktable.Never {
		timeout = time.After(time.Duration(until - c.n.now()))
	}
	select {
	case <-done:
		received = true
	case <-timeout:
	}
	c.n.waitForLoop() // the process may have been paused meanwhile
	return received
}

// waitForLoop returns when the cluster's loop has run just now. As a rule it has. If
// not, the process was paused, and another node may be active since: no request and no
// timer may use the lock table before the loop has found out.
func (n *Node) waitForLoop() {
	for n.loopIsLate() {
		passed := n.loopPassed.next()
		if n.loopIsLate() {
			<-passed
		}
	}
}

func (n *Node) loopIsLate() bool {
	c := n.cfg.Cluster
	return c != nil && c.Clock()-time.Duration(n.loopRan.Load()) > c.PauseLimit && !n.stopping.Load()
}

// Passed notes when the cluster's loop last looked at the clock; see waitForLoop.
func (n *Node) Passed(at time.Duration) {
	n.loopRan.Store(int64(at))
	n.loopPassed.fire()
}

// signal wakes goroutines that wait for a condition. A waiter calls next, looks at the condition once
// more, and then receives from the channel. Whoever changes the condition calls fire afterwards, which
// costs next to nothing while nobody waits.
type signal struct{ waiters atomic.Pointer[chan struct{}] }

// next returns a channel that the next fire closes.
func (s *signal) next() <-chan struct{} {
	for {
		waiters := s.waiters.Load()
		if waiters != nil {
			return *waiters
		}
		s.waiters.CompareAndSwap(nil, new(make(chan struct{})))
	}
}

func (s *signal) fire() {
	if s.waiters.Load() == nil {
		return
	}
	waiters := s.waiters.Swap(nil)
	if waiters != nil {
		close(*waiters)
	}
}
