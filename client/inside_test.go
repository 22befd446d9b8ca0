package client

import (
	"errors"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/client/internal/lifeline"
	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/client/internal/memnet"
	"github.com/stile-lock/stile/protocol"
)

// This file has what the tests need to know of the client's inside. The tests of the releases use it too.

const (
	opA = protocol.OpAcquire
	opC = protocol.OpCancel
	opF = protocol.OpFinish
	opH = protocol.OpHello
	opK = protocol.OpKeep
	opP = protocol.OpPing
	opR = protocol.OpRelease
	opW = protocol.OpWho

	acquiresTop = 900
	beatEvery   = 3 * time.Second
	furtherKeep = 10 * time.Second
	longWait    = 10 * time.Second
	resendFor   = 5 * time.Second
	shownTop    = 256
	unlistedTop = 16
	untiesTop   = lifeline.MaxUnties
)

var claimKey = machine.ClaimKey

func untie(c *Client, key string, token uint64) {
	c.lifelines.Handle(machine.Untie{Key: key, Token: token})
}

func endLifelines(c *Client) {
	if c.lifelines != nil {
		c.lifelines.Handle(machine.EndLifelines{})
	}
}

func addressCount(c *Client) (count int) {
	c.step(func(m *machine.Machine) { count = len(m.Addrs()) })
	return count
}

func lastToken() uint64 {
	tokens.Lock()
	defer tokens.Unlock()
	return tokens.last
}

// nextConn returns the client's end of the connection that is next in the rotation. A release finds it, and does not
// move the cursor.
func (w *world) nextConn(c *Client) *memnet.Conn {
	err := c.Release(bg, "probe", 1)
	for _, s := range w.servers {
		for _, l := range s.seen("R") {
			return s.conns[l.conn-1].Peer()
		}
	}
	panic(errors.Join(errors.New("no server has read the release"), err))
}

// firstIsSilent returns a client whose next request goes to a silent server at n0:5625. second serves at n1:5625.
func (w *world) firstIsSilent(addrs string, second func(c *sconn, r request4), set ...func(*server)) (c *Client, a, b *server) {
	c = w.client(addrs)
	a = w.server("n0:5625", silent, append(set, mutePing)...)
	b = w.server("n1:5625", second, set...)
	time.Sleep(4 * time.Second)
	synctest.Wait()
	w.start = time.Now()
	return c, a, b
}

func (s *server) mostAcquiresOnAConnection() int {
	counts := map[int]int{}
	most := 0
	for _, l := range s.seen("A") {
		counts[l.conn]++
		most = max(most, counts[l.conn])
	}
	return most
}
