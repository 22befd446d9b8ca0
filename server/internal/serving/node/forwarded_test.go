package node

import (
	"bufio"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

func talkForwarded(t *testing.T, n *Node, tunnelFailed bool) *talk {
	t.Helper()
	ours, theirs := net.Pipe()
	gateway{Node: n}.ServeHere(theirs, tunnelFailed)
	t.Cleanup(func() { _ = ours.Close() })
	return &talk{t, ours, bufio.NewReader(ours)}
}

// A client may fail a call that loses its connections twice in a row, if nothing refuses the call in between.
func TestYoungConnectionsAreRefusedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := clusterNode(t)
		table := n.Table()
		table.Committed(1<<64 - 1)
		holder, old := talkForwarded(t, n, false), talkForwarded(t, n, false)
		holder.want("A k 0 60", "A k 1 60")
		old.say("A k 0 60")
		time.Sleep(time.Second)
		young, spare := talkForwarded(t, n, false), talkForwarded(t, n, false)
		young.say("A k 0 60")
		time.Sleep(3 * time.Second)

		table.SetMode(contract.Freeze, "")
		demote(table)
		table.SetMode(contract.Redirect, "10.0.0.9:5625")
		moved := time.Now()
		holder.wantNext("closed")
		old.wantNext("closed")
		if waited := time.Since(moved); waited > time.Second {
			t.Errorf("the old connections were closed after %v", waited)
		}
		young.wantNext("E A k no-active the active role has moved")
		young.want("A k 0 60", "E A k no-active")
		spare.want("A k 0 60", "E A k no-active")
		time.Sleep(5 * time.Millisecond)
		young.want("A other 0 60", "E A other no-active")
		young.want("A k 0 60", "closed")
		time.Sleep(95 * time.Millisecond)
		spare.want("A other 0 60", "closed")
	})
}

// Behind the same address another node may serve, so a client that is refused in two rounds must dial again.
func TestForwardedClientsDoNotStayUnserved(t *testing.T) {
	for name, test := range map[string]struct {
		mode         contract.Mode
		tunnelFailed bool
		first        string
		second       []string
	}{
		"no majority": {contract.Refuse, false, "E A k no-active", []string{"E A k no-active", "closed"}},
		"no tunnel":   {contract.Redirect, true, "E A k no-active this node can't forward", []string{"closed"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, _ := clusterNode(t)
				n.Table().SetMode(test.mode, "10.0.0.9:5625")
				c := talkForwarded(t, n, test.tunnelFailed)
				c.want("P early", "P early")
				time.Sleep(5 * time.Second)
				c.want("A k 0 60", test.first)
				time.Sleep(5 * time.Millisecond)
				c.say("A k 0 60")
				asked := time.Now()
				c.wantNext(test.second...)
				if waited := time.Since(asked); waited > time.Second {
					t.Errorf("the connection was closed after %v", waited)
				}
			})
		})
	}
}

func TestEachOutageRefusesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := clusterNode(t)
		c := talkForwarded(t, n, false)
		for range 2 {
			time.Sleep(time.Second)
			n.Table().SetMode(contract.Refuse, "")
			c.want("A k 0 60", "E A k no-active")
			n.Table().SetMode(contract.Serve, "")
			time.Sleep(5 * time.Second)
			c.want("P open", "P open")
		}
	})
}
