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

// lines has the connections to the active node. Each has one request at a time. So no answer waits
// behind another (SPEC.md 3.3), and closing a connection takes its request out of the queue.
type lines struct {
	node       Node
	life       context.Context // ends when the server begins to stop
	closed     chan struct{}
	background sync.WaitGroup

	mu   sync.Mutex
	open map[*line]bool
	idle []*line // the most recently used one last
}

func newLines(life context.Context, node Node) *lines {
	ls := &lines{node: node, life: life, closed: make(chan struct{}), open: map[*line]bool{}}
	go ls.tend()
	return ls
}

// later does something in the background, which close waits for.
func (ls *lines) later(f func()) { ls.background.Go(f) }

func (ls *lines) close() {
	ls.background.Wait()
	close(ls.closed)
	ls.closeIf(func(*line) bool { return true })
}

// tend closes idle connections, and those to a node that is no longer active: if that is cut off or
// hangs, its silence would tell the requests that wait there only seconds later.
func (ls *lines) tend() {
	tick := time.NewTicker(idleFor)
	defer tick.Stop()
	for {
		active, known, changed := ls.node.Route()
		ls.closeIf(func(l *line) bool {
			toFormerActive := known && l.addr != "" && l.addr != active
			idleTooLong := !l.usedAt.IsZero() && time.Since(l.usedAt) >= idleFor
			return toFormerActive || idleTooLong
		})
		select {
		case <-changed:
		case <-tick.C:
		case <-ls.closed:
			return
		}
	}
}

func (ls *lines) closeIf(outdated func(*line) bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for l := range ls.open {
		if outdated(l) {
			delete(ls.open, l)
			go l.abort()
		}
	}
	ls.idle = slices.DeleteFunc(ls.idle, func(l *line) bool { return !ls.open[l] })
}

// try sends a request once, to the node at addr. If callerGone is closed by then, the connection is not
// kept: the caller's next request has taken another one, and both would count for its account.
func (ls *lines) try(ctx context.Context, addr string, who caller, r *protocol.Request, callerGone <-chan struct{}) (answer, error) {
	l, refusal, err := ls.take(ctx, addr, who)
	a := answer{Answer: refusal}
	if l != nil {
		a, err = l.exchange(ctx, r)
		ls.put(l, err == nil && a.For == r.Op && l.inStep() && !isClosed(callerGone))
	}
	if err != nil && ctx.Err() == nil { // the idle connections have probably shared its fate
		ls.closeIf(func(l *line) bool { return l.addr == addr && !l.usedAt.IsZero() })
	}
	return a, err
}

// take returns a connection that has said hello for the caller; or else an error, or the answer that
// refuses it. Callers with one secret share connections, as idle ones count for their account too.
func (ls *lines) take(ctx context.Context, addr string, who caller) (l *line, refusal protocol.Answer, err error) {
	l = ls.takeIdle(addr, who.secret)
	if l == nil {
		l, refusal, err = ls.connect(ctx, addr)
	}
	if l == nil || l.caller == who {
		return l, refusal, err
	}
	if l.caller.name != who.name { // a new connection has no name, and an idle one has the same secret
		a, err := l.exchange(ctx, &protocol.Request{Op: protocol.OpHello, Name: []byte(who.name), Secret: []byte(who.secret)})
		if a.Op != protocol.OpHello {
			ls.put(l, false)
			return nil, a.Answer, err
		}
	}
	l.caller = who
	l.announcement = ls.node.Announcement(who.ip)
	return l, refusal, nil
}

func (ls *lines) takeIdle(addr, secret string) *line {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for i, l := range slices.Backward(ls.idle) {
		if l.addr == addr && l.caller.secret == secret {
			ls.idle, l.usedAt = slices.Delete(ls.idle, i, i+1), time.Time{}
			return l
		}
	}
	return nil
}

func (ls *lines) connect(ctx context.Context, addr string) (l *line, refusal protocol.Answer, err error) {
	l = &line{addr: addr}
	if addr == "" {
		l.Conn, refusal.Code = ls.node.Local()
	} else {
		dial, cancel := context.WithTimeout(ctx, dialFor)
		defer cancel()
		l.Conn, err = ls.node.Dial(dial, addr)
	}
	if refusal.Code != 0 {
		refusal.Op = protocol.OpError
		return nil, refusal, nil
	} else if err != nil {
		return nil, refusal, err
	}
	ls.mu.Lock()
	ls.open[l] = true
	ls.mu.Unlock()
	return l, refusal, nil
}

// put keeps a connection for the next request, or closes it.
func (ls *lines) put(l *line, usable bool) {
	ls.mu.Lock()
	keep := usable && ls.open[l] && len(ls.idle) < maxIdle
	if keep {
		ls.idle, l.usedAt = append(ls.idle, l), time.Now()
	} else {
		delete(ls.open, l)
	}
	ls.mu.Unlock()
	if !keep {
		l.abort()
	}
}
