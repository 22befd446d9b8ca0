package httplocks

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/stile-lock/stile/protocol"
)

const (
	// retryFor is how long a request is asked again after a failure, with retryEvery in between. Then
	// its client had better try another node, while its place in the queue is still kept.
	retryFor   = 2 * time.Second
	retryEvery = 20 * time.Millisecond

	dialFor = time.Second
	// answerWithin is how long after its wait an answer may come. A node holds a request for 3 s at most.
	answerWithin = 4 * time.Second

	// At most maxIdle connections are kept for the next requests, for one or two times idleFor.
	maxIdle = 256
	idleFor = 5 * time.Second
)

// lines has the connections to the active node. Each has one request at a time. So no answer waits
// behind another (SPEC.md 3.3), and closing a connection takes its request out of the queue.
type lines struct {
	node       Node
	closed     chan struct{}
	background sync.WaitGroup

	mu   sync.Mutex
	open map[*line]bool
	idle []*line // the most recently used one last
}

// caller is what a connection says in its hello.
type caller struct{ name, secret string }

type line struct {
	net.Conn
	in     *bufio.Reader
	addr   string // "" for this node
	caller caller
	usedAt time.Time
}

func newLines(node Node) *lines {
	ls := &lines{node: node, closed: make(chan struct{}), open: map[*line]bool{}}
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
// hangs, nothing else would tell the requests that wait there.
func (ls *lines) tend() {
	tick := time.NewTicker(idleFor)
	defer tick.Stop()
	for {
		active, known, changed := ls.node.Route()
		ls.closeIf(func(l *line) bool {
			return known && l.addr != "" && l.addr != active || !l.usedAt.IsZero() && time.Since(l.usedAt) >= idleFor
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

// abort closes the connection so that no request in it is delivered later (SPEC.md 11.3).
func (l *line) abort() {
	nc := l.Conn
	if over, ok := nc.(interface{ NetConn() net.Conn }); ok {
		nc = over.NetConn()
	}
	if tcp, ok := nc.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = nc.Close()
}

// ask sends a request to the active node, and again after a failover. Every request that this package
// sends can be repeated. Without a problem the answer is the request's good one, or T.
// When ctx ends, a request that was sent stays for linger.
func (ls *lines) ask(ctx context.Context, who caller, r protocol.Request, linger time.Duration) (*protocol.Answer, *problem) {
	until, giveUp := time.Now().Add(r.Wait), time.Time{}
	for {
		sent := time.Now()
		addr, _, _ := ls.node.Route()
		a, err := ls.try(ctx, addr, who, &r, linger)
		// This node refuses only after it has waited for an active one. What supersedes a request just
		// after a failure is its own earlier try (SPEC.md 13.10).
		again := err != nil || a.Op == protocol.OpMoved ||
			addr != "" && (a.Code == protocol.CodeNoActive || a.Code == protocol.CodeStopping) ||
			a.Code == protocol.CodeSuperseded && time.Now().Before(giveUp)
		if !again && a.Op == protocol.OpError {
			if a.Code == protocol.CodeUnauthorized {
				a.Text = nil // it explains the hello
			}
			p := problemOf(a.Code, string(a.Text))
			p.triedBefore = !giveUp.IsZero()
			return a, p
		} else if !again {
			return a, nil
		}
		if giveUp.IsZero() || r.Wait > 0 && time.Since(sent) > retryFor { // it has stood in the queue since
			giveUp = time.Now().Add(retryFor)
		}
		select {
		case <-time.After(retryEvery):
		case <-ctx.Done():
		}
		switch {
		case errors.Is(context.Cause(ctx), errStopping):
			return a, problemOf(protocol.CodeStopping, "")
		case ctx.Err() != nil, time.Now().After(giveUp):
			return a, problemOf(protocol.CodeNoActive, reasonOf(a))
		case r.Wait > 0:
			if r.Wait = time.Until(until); r.Wait < time.Millisecond {
				r.Wait = protocol.NoQueue // it may have been granted
			}
		}
	}
}

// reasonOf returns why the active node could not serve a request for now, "" if it has not said so.
func reasonOf(a *protocol.Answer) string {
	if a.Code != protocol.CodeNoActive {
		return ""
	}
	return string(a.Text)
}

// try sends a request once. The answer is never nil.
func (ls *lines) try(ctx context.Context, addr string, who caller, r *protocol.Request, linger time.Duration) (*protocol.Answer, error) {
	l, refusal, err := ls.take(ctx, addr, who)
	if l == nil {
		return refusal, err
	}
	a, err := l.exchange(ctx, r, linger)
	ls.put(l, err == nil && a.For == r.Op)
	return a, err
}

func (l *line) exchange(ctx context.Context, r *protocol.Request, linger time.Duration) (*protocol.Answer, error) {
	a := new(protocol.Answer)
	err := errors.Join(ctx.Err(), l.SetDeadline(time.Now().Add(max(r.Wait, 0)+answerWithin)))
	stop := context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), errStopping) {
			linger = 0
		}
		_ = l.SetDeadline(time.Now().Add(linger))
	})
	if err == nil {
		_, err = l.Write(protocol.AppendRequest(nil, r))
	}
	var text []byte
	if err == nil {
		text, err = l.in.ReadSlice('\n')
	}
	if !stop() {
		return a, ctx.Err()
	} else if err != nil {
		return a, err
	}
	return a, protocol.ParseAnswer(bytes.Clone(text[:len(text)-1]), a)
}

// take returns a connection that has said hello for the caller; or else an error, or the answer that
// refuses it. Callers with one secret share connections, as idle ones count for their account too.
func (ls *lines) take(ctx context.Context, addr string, who caller) (l *line, refusal *protocol.Answer, err error) {
	if l = ls.takeIdle(addr, who.secret); l == nil {
		if l, refusal, err = ls.connect(ctx, addr); l == nil {
			return nil, refusal, err
		}
	}
	if l.caller != who {
		a, err := l.exchange(ctx, &protocol.Request{Op: protocol.OpHello, Name: []byte(who.name), Secret: []byte(who.secret)}, 0)
		if err != nil || a.Op != protocol.OpHello {
			ls.put(l, false)
			return nil, a, err
		}
		l.caller = who
	}
	return l, nil, nil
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

func (ls *lines) connect(ctx context.Context, addr string) (*line, *protocol.Answer, error) {
	l := &line{addr: addr}
	if addr == "" {
		var refusal protocol.Code
		if l.Conn, refusal = ls.node.Local(); refusal != 0 {
			return nil, &protocol.Answer{Op: protocol.OpError, Code: refusal}, nil
		}
	} else {
		dial, cancel := context.WithTimeout(ctx, dialFor)
		defer cancel()
		var err error
		if l.Conn, err = ls.node.Dial(dial, addr); err != nil {
			return nil, new(protocol.Answer), err
		}
	}
	l.in = bufio.NewReaderSize(l.Conn, protocol.MaxLine)
	ls.mu.Lock()
	ls.open[l] = true
	ls.mu.Unlock()
	return l, nil, nil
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
