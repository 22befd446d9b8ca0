package httplocks

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/stile-lock/stile/protocol"
)

const (
	dialFor = time.Second

	// At most maxIdle connections are kept for the next requests, for one or two times idleFor.
	maxIdle = 256
	idleFor = 5 * time.Second
)

// pool has the connections to the active node. Each has one request at a time. So no answer waits
// behind another (SPEC.md 3.3), and closing a connection takes its request out of the queue.
type pool struct {
	node       Backend
	running    context.Context // ends when the server begins to stop
	closed     chan struct{}
	background sync.WaitGroup

	mu   sync.Mutex
	open map[*conn]bool
	idle []*conn // the most recently used one last
}

func newPool(running context.Context, node Backend) *pool {
	pl := &pool{node: node, running: running, closed: make(chan struct{}), open: map[*conn]bool{}}
	go pl.closeOutdated()
	return pl
}

// later does something in the background, which close waits for.
func (pl *pool) later(f func()) { pl.background.Go(f) }

func (pl *pool) close() {
	pl.background.Wait()
	close(pl.closed)
	pl.closeIf(func(*conn) bool { return true })
}

// closeOutdated closes idle connections, and those to a node that is no longer active: if that is cut off or
// hangs, its silence would tell the requests that wait there only seconds later.
func (pl *pool) closeOutdated() {
	tick := time.NewTicker(idleFor)
	defer tick.Stop()
	for {
		active, known, changed := pl.node.Route()
		pl.closeIf(func(c *conn) bool {
			toFormerActive := known && c.addr != "" && c.addr != active
			idleTooLong := !c.usedAt.IsZero() && time.Since(c.usedAt) >= idleFor
			return toFormerActive || idleTooLong
		})
		select {
		case <-changed:
		case <-tick.C:
		case <-pl.closed:
			return
		}
	}
}

func (pl *pool) closeIf(outdated func(*conn) bool) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for c := range pl.open {
		if outdated(c) {
			delete(pl.open, c)
			go c.abort()
		}
	}
	pl.idle = slices.DeleteFunc(pl.idle, func(c *conn) bool { return !pl.open[c] })
}

// try sends a request once, to the node at addr. If callerGone is closed by then, the connection is not
// kept: the caller's next request has taken another one, and both would count for its account.
func (pl *pool) try(ctx context.Context, addr string, who caller, r *protocol.Request, callerGone <-chan struct{}) (answer, error) {
	c, refusal, err := pl.take(ctx, addr, who)
	a := answer{Answer: refusal}
	if c != nil {
		a, err = c.exchange(ctx, r)
		pl.put(c, err == nil && a.For == r.Op && c.inStep() && !isClosed(callerGone))
	}
	if err != nil && ctx.Err() == nil { // the idle connections have probably shared its fate
		pl.closeIf(func(c *conn) bool { return c.addr == addr && !c.usedAt.IsZero() })
	}
	return a, err
}

// take returns a connection that has said hello for the caller; or else an error, or the answer that
// refuses it. Callers with one secret share connections, as idle ones count for their account too.
func (pl *pool) take(ctx context.Context, addr string, who caller) (c *conn, refusal protocol.Answer, err error) {
	c = pl.takeIdle(addr, who.secret)
	if c == nil {
		c, refusal, err = pl.connect(ctx, addr)
	}
	if c == nil || c.caller == who {
		return c, refusal, err
	}
	if c.caller.name != who.name { // a new connection has no name, and an idle one has the same secret
		a, err := c.exchange(ctx, &protocol.Request{Op: protocol.OpHello, Name: []byte(who.name), Secret: []byte(who.secret)})
		if a.Op != protocol.OpHello {
			pl.put(c, false)
			return nil, a.Answer, err
		}
	}
	c.caller = who
	c.announcement = pl.node.Announcement(who.ip)
	return c, refusal, nil
}

func (pl *pool) takeIdle(addr, secret string) *conn {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for i, c := range slices.Backward(pl.idle) {
		if c.addr == addr && c.caller.secret == secret {
			pl.idle, c.usedAt = slices.Delete(pl.idle, i, i+1), time.Time{}
			return c
		}
	}
	return nil
}

func (pl *pool) connect(ctx context.Context, addr string) (c *conn, refusal protocol.Answer, err error) {
	c = &conn{addr: addr}
	if addr == "" {
		c.Conn, refusal.Code = pl.node.Local()
	} else {
		dial, cancel := context.WithTimeout(ctx, dialFor)
		defer cancel()
		c.Conn, err = pl.node.Dial(dial, addr)
	}
	if refusal.Code != 0 {
		refusal.Op = protocol.OpError
		return nil, refusal, nil
	} else if err != nil {
		return nil, refusal, err
	}
	pl.mu.Lock()
	pl.open[c] = true
	pl.mu.Unlock()
	return c, refusal, nil
}

// put keeps a connection for the next request, or closes it.
func (pl *pool) put(c *conn, usable bool) {
	pl.mu.Lock()
	keep := usable && pl.open[c] && len(pl.idle) < maxIdle
	if keep {
		pl.idle, c.usedAt = append(pl.idle, c), time.Now()
	} else {
		delete(pl.open, c)
	}
	pl.mu.Unlock()
	if !keep {
		c.abort()
	}
}
