package workload

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/conformance/suite"
)

// Node is a server of the target.
type Node struct {
	Name string // in a failure
	Addr string // as redirects name it
}

// Options describe the target, and how much the workload may ask of it.
type Options struct {
	Nodes []Node
	Dial  func(ctx context.Context, addr string) (net.Conn, error)
	Hello string // the first line of each connection; "" for none

	// Keys is how many keys the holder takes at the start, and Lease is their lease.
	Keys  int
	Lease time.Duration
	// AnyLease allows longer leases too, and the target's default. It is for a target that ends with its scenario.
	// Without it, only the few keys of takeVeryLong get longer leases.
	AnyLease bool
	// ContendedLease is the longest lease of a contender.
	ContendedLease time.Duration
	// Advice is a sentence that follows a proof, and says where to look for the cause.
	Advice string

	history.Promises
}

// Workload is the clients of one scenario. Its exported methods are for the scenario's steps, one at a time.
type Workload struct {
	Options
	w *suite.World

	ctx        context.Context // ends when the workload is closed or has a problem
	cancel     context.CancelFunc
	finishing  chan struct{} // closed when the contenders are to take no more keys
	contenders sync.WaitGroup
	background sync.WaitGroup
	limited    atomic.Bool // the target has refused a request for one of its limits
	slots      [connections]slot
	pinned     []slot // one for each node, which never leaves that node
	holder     holder
	due        chan lock // for the renewers; nil if there are none

	mu      sync.Mutex // over what follows, the fields of each call, and the open calls of each connection
	calls   []*history.Call
	faults  []history.Fault
	splits  []history.Split
	events  []event // what was done to the nodes
	conns   []*connection
	avoided int             // the paused node that the clients have left, or none
	heard   []time.Duration // when each node last answered a ping
	stalls  []stall
	problem error // the first failure that needs no history

	outages     time.Duration // the sum of those that have ended
	outageSince time.Duration // or Never

	steady       []lock   // all of takeSteadily
	steadilyHeld holdings // those of them that have their long lease
}

// none stands for no node.
const none = -1

// Start takes the holder's keys, and starts the contenders. The end of the scenario closes the connections.
func Start(w *suite.World, o Options) (*Workload, error) {
	l := &Workload{Options: o, w: w, finishing: make(chan struct{}), avoided: none, outageSince: history.Never}
	l.ctx, l.cancel = context.WithCancel(w.Context())
	for i := range l.slots {
		l.slots[i] = newSlot(i+1, 0)
	}
	for node := range o.Nodes {
		l.pinned = append(l.pinned, newSlot(connections+1, node))
	}
	w.Cleanup(l.close)
	w.Note("", "a workload with the seed %d begins; the transcript leaves its lines out", w.Seed)
	if len(o.Nodes) > 1 && !o.Quorum {
		l.heard = slices.Repeat([]time.Duration{history.Never}, len(o.Nodes))
		for node := range o.Nodes {
			l.background.Go(func() { l.watch(node) })
		}
	}
	l.takeMany() // first, so that the holder gets some locks under any limit
	if !o.AnyLease {
		l.takeVeryLong()
	}
	l.startContenders()
	if len(o.Nodes) > 1 && w.Target.Has["keep"] {
		l.startRenewers()
	}
	if len(o.Nodes) > 1 {
		l.contenders.Go(l.takeSteadily)
	}
	return l, l.Check()
}

// sleep returns false if the workload has ended meanwhile.
func (l *Workload) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-l.ctx.Done():
		return false
	}
}

// Finish has the holder release its keys, waits until each waiter has its answer, and checks the history.
func (l *Workload) Finish() error {
	close(l.finishing)
	l.Verify()
	l.releaseHeld()
	done := make(chan struct{})
	go func() {
		l.contenders.Wait()
		close(done)
	}()
	// A waiter may stand behind a lease that expires, and behind a grant whose answer was lost.
	limit := time.After(2 * (l.ContendedLease + l.late()))
	for {
		select {
		case <-done:
			return l.lastCheck()
		case <-limit:
			l.failOpenCall()
			return l.Check()
		case <-time.After(l.Late / 2):
		}
		err := l.Check()
		if err != nil {
			return err
		}
	}
}

// close ends the clients. It reads each connection to its end, because an unread answer may be a grant to release.
func (l *Workload) close(ctx context.Context) {
	l.cancel()
	l.contenders.Wait()
	l.mu.Lock()
	conns := l.conns
	l.mu.Unlock()
	for _, c := range conns {
		c.drop()
	}
	l.background.Wait()
	if len(l.Nodes) == 1 { // a cluster ends with its scenario
		l.releaseRest(ctx)
	}
}
