package node

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"
)

// dialer starts a node, and returns how to connect to it, with TLS or without.
func dialer(t *testing.T, secure bool) (*Node, func() net.Conn) {
	t.Helper()
	n, addr, dial := secureNode(t, func(c *Config) {
		if !secure {
			c.TLS = nil
		}
	})
	return n, func() net.Conn {
		t.Helper()
		if secure {
			return dial()
		}
		nc, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		nc.SetDeadline(time.Now().Add(20 * time.Second))
		t.Cleanup(func() { nc.Close() })
		return nc
	}
}

func waitFor(t *testing.T, what string, f func() bool) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); !f(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain: %s", what)
		}
	}
}

// When a process is killed, its kernel closes the connection, and writes to it still succeed. A
// client that was killed while it waited must not get the key for a whole lease. In this test the
// readers of the dead clients wait for another shard's lock, so only the kernel knows of the end.
func TestDeadWaitersAreSkipped(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the end of a stream behind unread input can be seen on Linux only")
	}
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprintf("tls=%t", secure), func(t *testing.T) {
			n, dial := dialer(t, secure)
			other := "x"
			for n.shardOfKey([]byte(other)) == n.shardOfKey([]byte("k")) {
				other += "x"
			}
			holder, next := dial(), dial()
			holderIn, nextIn := bufio.NewReader(holder), bufio.NewReader(next)
			ask(t, holder, holderIn, "A k 0 60", "A k 1 ")

			const dead = 20
			clients := make([]net.Conn, dead)
			for i := range clients {
				clients[i] = dial()
				io.WriteString(clients[i], "A k 0 60\n")
			}
			waitFor(t, "the clients are waiting", func() bool { return n.Status().Waiting == dead })
			var conns []*conn
			n.slots.each(func(c *conn) {
				if c.pending.Load() == 1 {
					conns = append(conns, c)
				}
			})
			io.WriteString(next, "A k 0 60\n")
			waitFor(t, "the last client is waiting", func() bool { return n.Status().Waiting == dead+1 })

			stuck := &n.shardOfKey([]byte(other)).mu
			stuck.Lock()
			defer stuck.Unlock()
			for _, c := range clients {
				io.WriteString(c, "R "+other+" 1\n")
				if over, ok := c.(*tls.Conn); ok {
					c = over.NetConn() // a killed process ends TCP, not TLS
				}
				c.Close()
			}
			for _, c := range conns {
				waitFor(t, "the kernel knows of the end", func() bool { return c.poll.ask(c.raw).inputEnded })
			}
			ask(t, holder, holderIn, "R k 1", "R k 1")
			if got, err := nextIn.ReadString('\n'); err != nil || !strings.HasPrefix(got, "A k ") {
				t.Errorf("the living client received %q, %v", got, err)
			}
		})
	}
}

// When a client closes its sending half, its waiting requests are dropped (SPEC.md 11.3). A request
// that need not wait is answered all the same: `printf 'A door 1 5\n' | nc -N` gets its lock.
func TestHalfClosedClientIsAnswered(t *testing.T) {
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprintf("tls=%t", secure), func(t *testing.T) {
			_, dial := dialer(t, secure)
			for i := range 50 {
				nc := dial()
				fmt.Fprintf(nc, "A door%d 1 5\nP x\n", i)
				if over, ok := nc.(*tls.Conn); ok {
					over.CloseWrite()
					nc = over
					closeWrite(over.NetConn())
				} else {
					closeWrite(nc)
				}
				got, err := io.ReadAll(nc)
				if want := fmt.Sprintf("A door%d %d 5\nP x\n", i, i+1); err != nil || string(got) != want {
					t.Fatalf("received %q, %v, want %q", got, err, want)
				}
			}
		})
	}
}
