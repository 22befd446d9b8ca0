package node

import (
	"bufio"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/settings/config"
)

// idlePeer is a client of a node with an idle timeout of two minutes, on
// virtual time.
type idlePeer struct {
	t  *testing.T
	nc net.Conn
	r  *bufio.Reader
}

const idleAfter = 2 * time.Minute

func newIdleNode(t *testing.T, timeout time.Duration) *Node {
	last := uint64(0)
	n := New(Config{
		Tokens: func() (uint64, bool) { last++; return last, true },
		Config: with(func(c *config.Config) { c.IdleTimeout = timeout }),
	})
	t.Cleanup(func() { n.Shutdown(t.Context()) })
	return n
}

func connectIdle(t *testing.T, n *Node) *idlePeer {
	ours, theirs := net.Pipe()
	if !n.ServeConn(theirs) {
		t.Fatal("no room for a connection")
	}
	t.Cleanup(func() { ours.Close() })
	return &idlePeer{t: t, nc: ours, r: bufio.NewReader(ours)}
}

func (p *idlePeer) send(line string) {
	p.t.Helper()
	if _, err := io.WriteString(p.nc, line); err != nil {
		p.t.Fatalf("sending %q: %v", line, err)
	}
}

func (p *idlePeer) want(line string) {
	p.t.Helper()
	p.nc.SetReadDeadline(time.Now().Add(time.Second))
	got, err := p.r.ReadString('\n')
	if err != nil || strings.TrimSuffix(got, "\n") != line {
		p.t.Fatalf("got %q, %v; want %q", got, err, line)
	}
}

// open lets d pass and reports whether the connection is open, and silent,
// all the time.
func (p *idlePeer) open(d time.Duration) bool {
	p.t.Helper()
	p.nc.SetReadDeadline(time.Now().Add(d))
	_, err := p.r.ReadByte()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return true
	}
	if !errors.Is(err, io.EOF) {
		p.t.Fatalf("a byte, or an error: %v", err)
	}
	return false
}

// closes fails the test unless the connection is closed when the idle timeout
// has passed from now, and no earlier.
func (p *idlePeer) closes() {
	p.t.Helper()
	p.closesAfter(idleAfter)
}

// closesAfterAnswer is closes for a connection that has just got its last answer: the sweep knows
// that time only by its own interval.
func (p *idlePeer) closesAfterAnswer() {
	p.t.Helper()
	p.closesAfter(idleAfter - sweepEvery)
}

func (p *idlePeer) closesAfter(least time.Duration) {
	p.t.Helper()
	start := time.Now()
	if p.open(idleAfter + 2*sweepEvery) {
		p.t.Errorf("still open after %v", time.Since(start))
	} else if d := time.Since(start); d < least {
		p.t.Errorf("closed after %v, before %v", d, least)
	}
}

func TestIdleConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newIdleNode(t, idleAfter)
		p := connectIdle(t, n)
		p.closes()
		synctest.Wait()
		if s := n.Status(); s.Connections != 0 {
			t.Errorf("%d connections are left", s.Connections)
		}
	})
}

func TestIdleIsCountedFromTheLastByte(t *testing.T) {
	for name, sign := range map[string]string{
		"ping":        "P x\n",
		"empty line":  "\n",
		"half a line": "A k",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := connectIdle(t, newIdleNode(t, idleAfter))
				for range 5 {
					if !p.open(idleAfter - time.Second) {
						t.Fatal("closed although there was a sign of life")
					}
					p.send(sign)
					if sign[0] == 'P' {
						p.want("P x")
					}
				}
				p.closes()
			})
		})
	}
}

// A connection with a waiting request is silent for a long time, and not idle.
func TestWaiterIsNotIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newIdleNode(t, idleAfter)
		holder, waiter := connectIdle(t, n), connectIdle(t, n)
		holder.send("A k 0 86400\n")
		holder.want("A k 1 86400")
		waiter.send("A k 0 30\n")
		for range 60 {
			holder.send("P x\n")
			holder.want("P x")
			if !waiter.open(idleAfter / 2) {
				t.Fatal("closed while it waits")
			}
		}
		holder.send("R k 1\n")
		holder.want("R k 1")
		waiter.want("A k 2 30")
		// It has only now got its grant.
		waiter.closesAfterAnswer()
	})
}

// The answer to the second acquire has to wait for that to the first. So two answers are pending,
// though only one request is in the queue.
func TestHeldBackAnswerIsNotIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newIdleNode(t, idleAfter)
		holder, waiter := connectIdle(t, n), connectIdle(t, n)
		holder.send("A k 0 1200\n")
		holder.want("A k 1 1200")
		waiter.send("A k 0 30\nA k 1 30\n")
		if !waiter.open(20*time.Minute - time.Second) {
			t.Fatal("closed while it waits")
		}
		time.Sleep(time.Second)
		waiter.want("A k 2 30")
		waiter.want("T k")
		waiter.closesAfterAnswer()
	})
}

// Closing an idle connection releases no lock.
func TestIdleHolderKeepsItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newIdleNode(t, idleAfter)
		p := connectIdle(t, n)
		p.send("A k 0 3600\n")
		p.want("A k 1 3600")
		p.closes()
		p = connectIdle(t, n)
		p.send("A k -1 30\n")
		p.want("T k")
		p.send("R k 1\n")
		p.want("R k 1")
	})
}

func TestNeverIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := connectIdle(t, newIdleNode(t, 0))
		if !p.open(25 * time.Hour) {
			t.Error("closed, though idle connections never are")
		}
	})
}
