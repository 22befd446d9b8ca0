package machine

import (
	"strings"
	"testing"
	"time"
)

// holdingClient returns a client that holds the key a. It has two connections to the active node.
func holdingClient(t *testing.T) (c *client, g *Grant) {
	w := newWorld(t, 1)
	c = w.client("n0:1")
	w.run(time.Second)
	c.call(func(call *Call) { c.m.Acquire(call, "a", &Options{Lease: time.Minute}) }, func(r Result) { g = r.Grant })
	w.run(time.Second)
	return c, g
}

// A check and a query are both a W, so their answers come in their order.
func TestACheckIsAnsweredBeforeALaterQuery(t *testing.T) {
	c, g := holdingClient(t)
	m := c.m
	n := g.origin
	m.Acquire(new(Call), "b", &Options{})
	m.pool.endTurn(m.pool.turn)
	m.Acquire(new(Call), "c", &Options{}) // now each connection has an older request
	check := g.newKeep(new(Call), keepCheck)
	m.Settle()
	m.pool.endpoints = []*endpoint{n.endpoint}
	m.Who(new(Call), "a", g.token, time.Minute, 0)
	if n.oldestPending(check.request.op, []byte("a")) != check.request {
		t.Error("the query would get the answer to the check")
	}
}

func TestAnUrgentRenewalIsNotRepeatedAfterARefusal(t *testing.T) {
	c, g := holdingClient(t)
	keeps := 0
	c.w.onRequest = func(x *wire, line string) {
		if strings.HasPrefix(line, "K") {
			keeps++
			x.send("E K a forbidden")
			x.isClosed = true // so that the cluster does not answer too
			c.w.after(100*time.Millisecond, func() { x.isClosed = false })
		}
	}
	c.step(func() { c.m.StartRenewal(g) })
	g.origin.Socket.(*wire).cut()
	c.w.run(15 * time.Second)
	if keeps != 1 {
		t.Errorf("%d keeps within the first third of the lease; want 1", keeps)
	}
}

func TestClosingSendsAnUnansweredRecordOnAnotherConnection(t *testing.T) {
	c, g := holdingClient(t)
	g.origin.Socket.(*wire).isClosed = true
	err := errGone
	c.call(func(call *Call) { c.m.Record(call, g, "done", time.Hour) }, func(r Result) { err = r.Err })
	c.step(c.m.Close)
	c.w.run(time.Second)
	if err != nil {
		t.Error(err)
	}
}
