package cluster

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/testca"
)

// steady keeps the active role where a test has put it, also on a busy machine.
var steady = []string{"--failure-timeout=3s", "--startup-timeout=5s", "--failback-delay=100ms", "--reattach-grace=10s"}

// Clients with certificates know only a balancer's address, and follow no redirect. Every node restarts, and then
// the active node is killed.
func TestOneAddress(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ mode, balancer string }{
		{"async", "HAProxy"}, {"sync", "HAProxy"}, {"quorum", "HAProxy"}, {"quorum", "nginx"},
	} {
		t.Run(test.mode+" behind "+test.balancer, func(t *testing.T) {
			t.Parallel()
			ca := testca.New(t, "ours")
			c := startOneAddress(t, ca, append([]string{"--replication=" + test.mode}, steady...)...)
			addr := c.balancer(test.balancer + " for TCP")
			options := []client.Option{
				client.TLS(&tls.Config{RootCAs: ca.Pool, Certificates: []tls.Certificate{ca.Pair("client")}}), client.OnlyListed(),
			}
			dial := func() *client.Client {
				cl, err := client.Dial(t.Context(), addr, append([]client.Option{client.RetryFor(rig.Patience)}, options...)...)
				ok(t, err)
				t.Cleanup(func() { _ = cl.Close() })
				return cl
			}
			held, err := dial().Acquire(t.Context(), "queue", client.Lease(time.Hour))
			ok(t, err)
			const waiters = 4
			turns := make(chan int, waiters)
			for i := range waiters {
				cl := dial()
				go func() {
					lock, err := cl.Acquire(t.Context(), "queue")
					if err != nil {
						turns <- -1
						return
					}
					turns <- i
					_ = lock.Release(t.Context()) // the next turn shows it
				}()
				until(t, "one more waits", func() bool { return c.status(1).Waiting == i+1 })
			}

			l := c.load(func(l *rig.Load) { l.Addrs, l.Options, l.Workers, l.Hold = addr, options, 3, 10*time.Millisecond })
			goesOn := func() {
				before := l.Done()
				until(t, "the load goes on", func() bool { return l.Done() > before+30 })
			}
			began := time.Now()
			for _, id := range []int{3, 2, 1} {
				goesOn()
				c.stop(id)
				goesOn()
				c.start(id)
				c.settled(1)
			}
			if took := time.Since(began); took < 8*time.Second {
				t.Errorf("three nodes have stopped within %v: released clients need 4 s between two stops", took)
			}
			goesOn()
			ops := l.Stop()
			noneFailed(t, ops)
			judge(t, l, ops, true)

			until(t, "all waiters are connected", func() bool {
				_, keys := get(t, c.Node(1), "/keys?key=queue")
				_, queue, _ := strings.Cut(string(keys), `"waiters"`)
				return strings.Count(queue, balancerIP) == waiters
			})
			ok(t, held.Release(t.Context()))
			order := []int{<-turns, <-turns, <-turns, <-turns}
			if !slices.Equal(order, []int{0, 1, 2, 3}) {
				t.Errorf("the waiters had their turns in the order %v", order)
			}

			cl := dial()
			c.Node(1).Kill()
			lock, err := cl.Acquire(t.Context(), "after-the-kill")
			ok(t, err)
			ok(t, lock.Release(t.Context()))
		})
	}
}

// closed expects the orderly end of a connection with a pending request. Like a client, it asks again after a
// pause if the request is refused.
func closed(t *testing.T, conn *rig.Conn) {
	t.Helper()
	answer, err := conn.Read(rig.Patience)
	for round := 0; round < 2 && strings.Contains(answer, " no-active"); round++ {
		time.Sleep(5 * time.Millisecond)
		answer, err = conn.Ask(rig.Patience, "A %s 0 60", strings.Fields(answer)[2])
	}
	if answer != "" || !errors.Is(err, io.EOF) {
		t.Fatalf("got %q, %v; want the end of the connection", answer, err)
	}
}

func answers(t *testing.T, conn *rig.Conn, request, prefix string) string {
	t.Helper()
	answer := ask(t, conn, "%s", request)
	if !strings.HasPrefix(answer, prefix) {
		t.Fatalf("%q is answered with %q, want %q…", request, answer, prefix)
	}
	return answer
}

// The active node judges a forwarded client as one that has dialed it: by its own secret and its own address.
func TestForwardingGrantsNoRight(t *testing.T) {
	t.Parallel()
	c := startOneAddress(t, nil, append([]string{
		"--secret-file", fileWith(t, "sesame"), "--cluster-secret-file", fileWith(t, "of-the-cluster"),
		"--proxy-protocol", "--max-connections-per-address=1",
	}, steady...)...)
	const header = "PROXY TCP4 192.0.2.1 192.0.2.9 40000 5625\r\n"
	conn := c.dialForward(2)
	answers(t, conn, header+"A k -1 60", "E A k unauthorized")
	answers(t, conn, "H 1 me sesame", "H 1 ")
	answers(t, conn, "A k -1 60", "A k ")
	_, keys := get(t, c.Node(1), "/keys")
	if !strings.Contains(string(keys), "192.0.2.1:40000") {
		t.Errorf("the holder's address is missing: %s", keys)
	}
	for _, id := range []int{1, 3} {
		answers(t, c.dialForward(id), header+"A k -1 60", "E ? ? limit too many connections from this address")
		for _, ofANode := range []string{"N 1 1 0 1 1 " + strings.Repeat("0", 32), "N 128 tunnel 1 client 192.0.2.2:1 nonce"} {
			answers(t, c.dialForward(id), ofANode, "E N ")
		}
	}
	normal := c.dial(2)
	answers(t, normal, "H 1 me sesame", "H 1 ")
	answers(t, normal, "A k -1 60", "M A k ")
}

// Whether the active node hands off its role or falls silent, waiters and watchers get no redirect.
func TestForwardedClientsAreSentAway(t *testing.T) {
	t.Parallel()
	c := startOneAddress(t, nil, steady...)
	held := c.hold(1, 1, time.Hour)[0]
	waitAt := func(ids ...int) (conns []*rig.Conn) {
		for _, id := range ids {
			for _, request := range []string{"A " + held.key + " 0 60", fmt.Sprintf("W %s %d 0", held.key, held.token)} {
				conn := c.dialForward(id)
				answers(t, conn, request+"\nP read", "P read")
				conns = append(conns, conn)
			}
		}
		return conns
	}
	conns := waitAt(1, 2, 3)
	c.stop(1)
	for _, conn := range conns {
		closed(t, conn)
	}
	c.settled(2)
	conns = waitAt(3)
	c.Node(2).Pause()
	for _, conn := range conns {
		closed(t, conn)
	}
	answers(t, c.dialForward(3), fmt.Sprintf("R %s %d", held.key, held.token), "R ")
}

// A client must not stay with a node that can't serve it, as it has no other connection to turn to.
func TestForwardingWithoutAMajority(t *testing.T) {
	t.Parallel()
	c := startOneAddress(t, nil, "--replication=quorum")
	c.Node(1).Kill()
	c.Node(2).Kill()
	until(t, "node 3 refuses", func() bool { return c.status(3).Cluster.Mode == "refuse" })
	conn := c.dialForward(3)
	answers(t, conn, "H 1 me", "H 1 ")
	ok(t, conn.Send("A k 0 60"))
	closed(t, conn)
}

// During a rolling upgrade behind one address, each release forwards to the other.
func TestForwardingBetweenTheLastReleaseAndThisOne(t *testing.T) {
	t.Parallel()
	for name, old := range map[string]int{"the active node is old": 1, "the standby is old": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forward := map[int]string{1: freeAddr(t, balancerIP), 2: freeAddr(t, balancerIP)}
			c := &oneAddress{cluster: newCluster(t, 2, false, steady...), forward: forward}
			c.Node(old).Binary = released(t, "stiled")
			c.start(1)
			c.start(2)
			c.settled(1)
			answers(t, c.dialForward(2), "A k 0 600", "A k ")
			answers(t, c.dial(1), "A k -1 600", "T k")
		})
	}
}

func TestASingleNodeDoesNotDelayItsStop(t *testing.T) {
	t.Parallel()
	c := &oneAddress{cluster: newCluster(t, 1, false), forward: map[int]string{1: freeAddr(t, balancerIP)}}
	c.start(1)
	c.active(1)
	answers(t, c.dialForward(1), "A k 0 60", "A k ")
	c.Node(1).Terminate()
	until(t, "the node has stopped", func() bool { return c.Node(1).Said("stiled has stopped") })
	if c.Node(1).Said("delaying the stop") {
		t.Error("the node takes its own start for a move of the role")
	}
}
