package client

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// untiesTop bounds the unties that a client owes.
const untiesTop = 10_000

// FreeAfterExit has the servers free this client's locks delay after its process has ended, for
// instance by kill -9 or a crash, instead of at the end of their leases. The delay may be 0. Records
// of [Client.RunOnce] and detached locks stay.
//
// The client keeps one idle connection more to each address, which only the kernel closes in order,
// at the end of the process. These connections outlast [Client.Close] while a lock is neither released
// nor expired. A process that is paused or cut off keeps its locks for their leases. Behind a proxy, with a [Dialer], or with
// servers without the profile "exit", the [Logger] gets one warning and the lease decides.
//
// Choose a delay that covers work that outlives the process, such as a child process or an SQL
// statement that is still running. A transparent proxy that keeps both address and port can pass
// for the end of the process, and so does [syscall.Exec]. The fencing token covers all these cases.
func FreeAfterExit(delay time.Duration) Option {
	return func(c *config) {
		c.freeAfterExit, c.exitDelay = true, roundUp(delay)
		err := checkDuration("FreeAfterExit", delay)
		if err != nil {
			c.err = err
		}
	}
}

// dialBound binds the socket before it connects, so that a proxy on this machine can't get the same port.
func dialBound(ctx context.Context, network, addr string) (net.Conn, error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{}}
	return d.DialContext(ctx, network, addr)
}

// lifelines has the lifelines of a client, and the unties that it owes (SPEC.md 13.29). It is nil
// without [FreeAfterExit]. Guarded by Client.mu.
type lifelines struct {
	c      *Client
	ctx    context.Context // ends with the lifelines, which may be long after Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
	all    map[string]*lifeline // by address
	owed   map[grantID]struct{} // while it has any, the end of the process resets the lifelines
	// outstanding has the locks that the client no longer holds, and whose grants may still stand. Each
	// timer removes its lock at the end of the count. They keep a closed client's lifelines (SPEC.md 13.31).
	outstanding map[*Lock]*time.Timer
	// indirect has the addresses that were seen to be behind a proxy.
	indirect map[string]bool
	warned   bool
	ended    bool
}

func newLifelines(c *Client) *lifelines {
	if !c.cfg.freeAfterExit {
		return nil
	}
	ls := &lifelines{c: c, all: map[string]*lifeline{}, owed: map[grantID]struct{}{}, indirect: map[string]bool{}}
	if c.cfg.dialLifeline == nil {
		// Such a connection is not bound first, and its owner could close it in order.
		ls.warnOnce(errors.New("the client has a Dialer, and a lifeline needs a socket of the client's own"))
		return nil
	}
	ls.ctx, ls.cancel = context.WithCancel(context.Background())
	ls.outstanding = map[*Lock]*time.Timer{}
	return ls
}

func (ls *lifelines) warnOnce(reason error) {
	if !ls.warned {
		ls.warned = true
		ls.c.cfg.log.Warn("stile: FreeAfterExit has no lifeline, so the lease decides after a crash", "reason", reason)
	}
}

// open starts the lifeline of an endpoint's address, unless the address has one or can't have one.
func (ls *lifelines) open(s *endpoint) {
	if ls == nil || ls.ended || ls.all[s.addr.text] != nil || ls.indirect[s.addr.text] {
		return
	}
	l := &lifeline{set: ls, endpoint: s, verify: make(chan struct{}, 1), owes: make(chan struct{}, 1)}
	l.ctx, l.cancel = context.WithCancel(ls.ctx)
	ls.all[s.addr.text] = l
	ls.wg.Go(l.run)
}

// connected is called when an ordinary connection has become live. again says that it was down before.
func (ls *lifelines) connected(s *endpoint, again bool) {
	if ls == nil {
		return
	}
	l := ls.all[s.addr.text]
	if l == nil {
		ls.open(s)
	} else if again {
		wakeUp(l.verify)
	}
}

// drop gives up the lifeline of an endpoint's address.
func (ls *lifelines) drop(s *endpoint) {
	if ls == nil || ls.all[s.addr.text] == nil {
		return
	}
	l := ls.all[s.addr.text]
	delete(ls.all, s.addr.text)
	l.cancel()
	l.reset()
}

// end resets all lifelines before it returns, because the process may exit next.
func (ls *lifelines) end() {
	if ls == nil {
		return
	}
	ls.ended, ls.owed = true, nil
	for _, l := range ls.all {
		ls.drop(l.endpoint)
	}
	ls.cancel()
}

// addOutstanding keeps the lifelines for a lock, until removeOutstanding or the end of its count.
func (ls *lifelines) addOutstanding(lock *Lock) {
	if ls == nil || ls.outstanding[lock] != nil {
		return
	}
	left := time.Until(lock.expires)
	if left <= 0 {
		return
	}
	ls.outstanding[lock] = time.AfterFunc(left, func() {
		ls.c.mu.Lock()
		defer ls.c.mu.Unlock()
		ls.removeOutstanding(lock)
	})
}

// removeOutstanding takes note that the end of the process need not free a lock, which may be nil.
func (ls *lifelines) removeOutstanding(lock *Lock) {
	if ls == nil || ls.outstanding[lock] == nil {
		return
	}
	ls.outstanding[lock].Stop()
	delete(ls.outstanding, lock)
	ls.endIfUnneeded()
}

// endIfUnneeded ends the lifelines of a closed client without outstanding locks, and reports whether it did.
func (ls *lifelines) endIfUnneeded() bool {
	if ls == nil || !ls.c.closed || len(ls.outstanding) > 0 {
		return false
	}
	ls.end()
	return true
}

// untie lets a grant outlive the process, from the moment when it returns. It locks Client.mu itself.
func (ls *lifelines) untie(lock *Lock) {
	if ls == nil {
		return
	}
	ls.c.mu.Lock()
	defer ls.c.mu.Unlock()
	ls.owe(lock)
}

// owe is untie for a caller that holds Client.mu.
func (ls *lifelines) owe(lock *Lock) {
	if ls == nil || lock.state == lockReleased {
		return
	}
	ls.removeOutstanding(lock)
	if ls.ended {
		return
	}
	ls.owed[lock.id()] = struct{}{}
	if len(ls.owed) > untiesTop {
		ls.c.cfg.log.Warn("stile: FreeAfterExit is given up, so the lease decides after a crash", "reason", "no server has confirmed 10,000 detached locks")
		ls.end()
	}
	for _, l := range ls.all {
		l.setLinger()
		wakeUp(l.owes)
	}
}

// untied takes note that the end of the process can't free a grant any more.
func (ls *lifelines) untied(id grantID) {
	delete(ls.owed, id)
	if len(ls.owed) > 0 {
		return
	}
	for _, l := range ls.all {
		l.setLinger()
	}
}

// wakeUp signals on a channel with room for one value.
func wakeUp(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
