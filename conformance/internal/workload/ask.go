package workload

import (
	"fmt"
	"slices"
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

const (
	// connections is how many connections the clients have to a node.
	connections = 4
	// atOnce is how many requests a client sends in one piece, far below the limit of SPEC.md 3.6.
	atOnce = 250
)

// slot is one of the clients' connections. It follows the active node.
type slot struct {
	number int
	turn   chan struct{}       // a mutex over the rest, which is held while dialing and writing
	node   int                 // that is asked next
	conns  map[int]*connection // by node
	dialAt time.Duration       // not before
}

func newSlot(number, node int) slot {
	return slot{number: number, turn: make(chan struct{}, 1), node: node, conns: map[int]*connection{}}
}

// send sends requests to the slot's node. It returns no calls if that node can't be asked.
func (l *Workload) send(s *slot, requests []history.Request) (node int, calls []*call) {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	if c := s.conns[s.node]; c != nil {
		calls = c.send(s.number, requests)
	}
	if calls != nil || l.ctx.Err() != nil || l.avoids(s.node) {
		return s.node, calls
	}
	if len(l.Nodes) == 1 && l.w.Now() < s.dialAt {
		return s.node, nil // a server that may be in use gets no flood of connections
	}
	s.dialAt = l.w.Now() + backOff
	c := l.connect(l.ctx, s.node)
	if c == nil {
		return s.node, nil
	}
	s.conns[s.node] = c
	return s.node, c.send(s.number, requests)
}

func (l *Workload) avoids(node int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.avoided == node
}

// moveOn has the slot ask the node of a redirect, or else the next node, unless another client has moved it on.
func (l *Workload) moveOn(s *slot, from int, redirect string) {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	if s.node != from {
		return
	}
	s.node = slices.IndexFunc(l.Nodes, func(n Node) bool { return n.Addr == redirect })
	if s.node < 0 {
		s.node = (from + 1) % len(l.Nodes)
	}
}

// dropSlot drops the slot's connection, so that its waits are abandoned.
func (l *Workload) dropSlot(s *slot) {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	if c := s.conns[s.node]; c != nil && !l.avoids(s.node) {
		c.drop()
	}
}

// ask returns the answer to one request. See askAll.
func (l *Workload) ask(s *slot, r history.Request) history.Answer {
	return l.askAll(s, []history.Request{r})[0]
}

// askAll sends requests until a node has served each. An answer is empty if the workload has ended.
func (l *Workload) askAll(s *slot, requests []history.Request) []history.Answer {
	answers := make([]history.Answer, len(requests))
	for first := 0; first < len(requests); first += atOnce {
		end := min(first+atOnce, len(requests))
		l.serve(s, requests[first:end], answers[first:end])
	}
	return answers
}

// askNode sends requests to one node, once. An answer is empty unless that node has served its request.
func (l *Workload) askNode(node int, requests []history.Request) []history.Answer {
	answers := make([]history.Answer, len(requests))
	_, calls := l.send(&l.pinned[node], requests)
	for i, c := range calls {
		if l.await(c) && l.served(c) {
			answers[i] = c.answer
		}
	}
	return answers
}

func (l *Workload) serve(s *slot, requests []history.Request, answers []history.Answer) {
	refusedSince := history.Never
	for l.ctx.Err() == nil {
		var todo []history.Request
		var indexes []int
		for i, r := range requests {
			if answers[i].Op == 0 {
				todo, indexes = append(todo, r), append(indexes, i)
			}
		}
		sent := l.w.Now()
		node, calls := l.send(s, todo)
		served, redirect := 0, ""
		for i, c := range calls {
			if !l.await(c) {
				return
			}
			if l.served(c) {
				answers[indexes[i]] = c.answer
				served++
			} else {
				redirect = c.redirect
			}
		}
		if served == len(todo) {
			return
		}
		now := l.w.Now()
		mayHaveQueued := todo[0].Op == 'A' && todo[0].Wait != protocol.NoQueue && now-sent > suite.Settle
		if mayHaveQueued || refusedSince == history.Never {
			refusedSince = now
		}
		if now-refusedSince > 2*l.late() {
			l.failUnserved(todo[0], now-refusedSince)
		}
		l.moveOn(s, node, redirect)
		l.sleep(suite.PollEvery)
	}
}

// await waits for the end of a call. An acquire without a limit may take any time, so the history judges it.
func (l *Workload) await(c *call) bool {
	late := l.late()
	for left := c.Wait + late; left > 0; {
		var overdue <-chan time.Time
		if c.Op != 'A' || c.Wait != 0 {
			overdue = time.After(left)
		}
		select {
		case <-c.done:
			return true
		case <-overdue:
		case <-l.ctx.Done():
			return false
		}
		allowed := l.late()
		left, late = allowed-late, allowed // an outage has moved the limit
	}
	l.fail(l.overdue(l.Late, fmt.Sprintf("an answer that is at most %v late", late.Round(time.Millisecond)), l.showCall(c.Call)))
	return false
}

// served reports whether the client is done with a request. A limit of the target is no fault (SPEC.md 6.4, 10.5).
func (l *Workload) served(c *call) bool {
	switch a := c.answer; {
	case a.Op == 0, a.Op == 'M', a.Code == protocol.CodeNoActive, a.Code == protocol.CodeStopping:
		return false
	case c.timedOutEarly:
		l.fail(l.w.Fail("no T before the wait of its acquire is over (SPEC.md 7.3)", l.showCall(c.Call)))
	case a.Op != 'E', a.Code == protocol.CodeNotHeld && c.Op != 'A', a.Code == protocol.CodeSpent && c.Nonce != "":
	case c.Op == 'A' && isLimit(a.Code):
		l.limited.Store(true)
	default:
		l.fail(l.w.Fail("the request to be served, redirected, or refused for a limit", l.showCall(c.Call)))
	}
	return true
}
