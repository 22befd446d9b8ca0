package workload

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/conformance/internal/lines"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

// connection records the calls of one connection to a node.
type connection struct {
	l       *Workload
	nc      net.Conn
	node    int
	dropped atomic.Bool // by the workload

	open    map[place][]*call // the oldest first (SPEC.md 3.2)
	retired bool              // it takes no further requests
}

type place struct {
	op  protocol.Op
	key string
}

// call is a call whose client may wait for it.
type call struct {
	*history.Call
	done     chan struct{} // closed when the call has ended, or its client has left
	answer   history.Answer
	redirect string
	// timedOutEarly says that the answer T came before the end of the wait, over a connection that was not dropped.
	timedOutEarly bool
}

// dial connects to a node. The hello is not waited for, because it takes effect before the next line (SPEC.md 3.4).
func (l *Workload) dial(ctx context.Context, node int) (net.Conn, error) {
	nc, err := l.Dial(ctx, l.Nodes[node].Addr)
	if err != nil || l.Hello == "" {
		return nc, err
	}
	_, err = fmt.Fprintln(nc, l.Hello)
	if err != nil {
		_ = nc.Close()
		return nil, err
	}
	return nc, nil
}

// connect opens a connection, or returns nil.
func (l *Workload) connect(ctx context.Context, node int) *connection {
	nc, err := l.dial(ctx, node)
	if err != nil {
		return nil
	}
	c := &connection{l: l, nc: nc, node: node, open: map[place][]*call{}}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns = append(l.conns, c)
	l.background.Go(c.read)
	return c
}

// send writes the requests in one piece. It returns nil if the connection takes no requests.
func (c *connection) send(number int, requests []history.Request) (calls []*call) {
	var text []byte
	c.l.mu.Lock()
	if c.retired || c.dropped.Load() || c.node == c.l.avoided {
		c.l.mu.Unlock()
		return nil
	}
	now := c.l.w.Now()
	for _, r := range requests {
		recorded := &history.Call{
			Request: r, Number: len(c.l.calls), Connection: number, Node: c.node, Sent: now, Ended: history.Never, Left: history.Never,
		}
		sent := &call{Call: recorded, done: make(chan struct{})}
		c.l.calls = append(c.l.calls, recorded)
		c.open[place{r.Op, r.Key}] = append(c.open[place{r.Op, r.Key}], sent)
		calls = append(calls, sent)
		text = append(text, r.Line()...)
	}
	c.l.mu.Unlock()
	_ = c.nc.SetWriteDeadline(time.Now().Add(suite.Answer))
	_, err := c.nc.Write(text)
	if err != nil {
		c.drop()
	}
	return calls
}

// drop ends the sending half, so that the connection's waiters leave their queues (SPEC.md 11.3).
func (c *connection) drop() {
	if c.dropped.Swap(true) {
		return
	}
	_ = c.nc.SetDeadline(time.Now().Add(suite.Quiet))
	if half, ok := c.nc.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
}

// leave ends the waiting of the clients, and goes on recording answers. The caller holds the workload's mutex.
func (c *connection) leave(now time.Duration) {
	c.retired = true
	for _, calls := range c.open {
		for _, open := range calls {
			if open.Left == history.Never {
				open.Left = now
				close(open.done)
			}
		}
	}
}

func (c *connection) read() {
	in := bufio.NewReader(lines.Bounded(c.nc, lines.MaxRead))
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			break
		}
		err = c.record(strings.TrimSuffix(line[:len(line)-1], "\r"))
		if err != nil {
			c.l.fail(err)
		}
	}
	_ = c.nc.Close()
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	now := c.l.w.Now()
	c.leave(now)
	for _, calls := range c.open {
		for _, open := range calls {
			open.Ended = now
		}
	}
	c.open = nil
}

// record gives an answer to its call.
func (c *connection) record(line string) error {
	l := c.l
	var a protocol.Answer
	err := protocol.ParseAnswer([]byte(line), &a)
	switch {
	case err != nil:
		return l.failure("an answer in the form of SPEC.md 2.4", fmt.Sprintf("%q from %s", line, l.Nodes[c.node].Name))
	case a.Op == 'H':
		return nil
	case a.Code == protocol.CodeLimit:
		l.limited.Store(true)
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	p := place{a.For, string(a.Key)}
	if len(c.open[p]) == 0 {
		return l.failure("only answers to open requests (SPEC.md 3.1)", fmt.Sprintf("%q from %s", line, l.Nodes[c.node].Name))
	}
	oldest := c.open[p][0]
	c.open[p] = c.open[p][1:]
	if len(c.open[p]) == 0 {
		delete(c.open, p)
	}
	oldest.Ended = l.w.Now()
	value := protocol.AppendUnescaped(nil, a.Value)
	oldest.Answer = history.Answer{Op: a.Op, Token: a.Token, Lease: a.Lease, Code: a.Code, Value: string(value), Line: line}
	if oldest.Left == history.Never {
		oldest.answer, oldest.redirect = oldest.Answer, string(a.Addr)
		oldest.timedOutEarly = a.Op == 'T' && oldest.Ended-oldest.Sent < oldest.Wait-oldest.Wait/100 && !c.dropped.Load()
		close(oldest.done)
	}
	return nil
}
