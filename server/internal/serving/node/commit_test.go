package node

import (
	"bufio"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// clusterNode is an active node in sync mode. The test calls table.Committed(log.Pos()) in the
// place of standbys that have the log.
func clusterNode(t *testing.T) (n *Node, log *replication.Log) {
	t.Helper()
	return activeNode(t, contract.Standbys)
}

func activeNode(t *testing.T, durability contract.Durability) (n *Node, log *replication.Log) {
	t.Helper()
	n = aloneNode(t, Config{Cluster: &Cluster{
		Durability: durability, HoldFor: 2 * time.Second, Kick: func() {}, Flush: func() {}, Write: func() {},
		Clock: func() time.Duration { return 0 }, PauseLimit: time.Hour,
	}})
	log = replication.NewLog(replication.Epoch{N: 1}, replication.Position{}, 0)
	n.Table().SetLog(log)
	n.Table().SetMode(contract.Serve, "")
	n.Table().Committed(log.Pos())
	return n, log
}

// For one op and key, answers come in the order of the requests (SPEC.md 3.3), as a client can't
// tell them apart otherwise. A refusal does not wait for a standby or an active node, and must not
// overtake an answer that does.
func TestAnswersKeepTheirOrder(t *testing.T) {
	// In each mode, standbys lag as well.
	for _, mode := range []contract.Mode{contract.Serve, contract.Hold, contract.Freeze} {
		t.Run(mode.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, log := clusterNode(t)
				c := talkTo(t, n)
				c.say("A k 0 30")
				n.Table().Committed(log.Pos())
				c.hear("A k 1 30")
				n.Table().SetMode(mode, "")
				c.say("R k 1\nR k one\nK k 1 30\nK k 1\nA k 0 30\nA k 0\nC k n1\nC k")
				n.Table().SetMode(contract.Serve, "")
				synctest.Wait()
				n.Table().Committed(log.Pos())
				want := map[string][]string{
					"R": {"R k 1", "E R k bad-request"}, "K": {"E K k not-held", "E K k bad-request"},
					"A": {"A k 2 30", "E A k bad-request"}, "C": {"C k n1", "E C k bad-request"},
				}
				got := map[string][]string{}
				for range 8 {
					line, err := c.in.ReadString('\n')
					if err != nil {
						t.Fatal(err)
					}
					line = strings.TrimSpace(line)
					op := strings.TrimPrefix(line, "E ")[:1]
					got[op] = append(got[op], line)
					n.Table().Committed(log.Pos())
				}
				for op := range want {
					if !slices.Equal(got[op], want[op]) {
						t.Errorf("answers to %s: %q, want %q", op, got[op], want[op])
					}
				}
			})
		})
	}
}

// An answer is sent when the standbys have the change that it tells of, and not before, wherever
// the changes of the connection are in the log.
func TestAnswersWaitForStandbys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, log := clusterNode(t)
		c, other := talkTo(t, n), talkTo(t, n)
		silent := func() {
			t.Helper()
			c.nc.SetReadDeadline(time.Now().Add(time.Millisecond))
			if got, err := c.in.ReadString('\n'); err == nil {
				t.Fatalf("received %q", got)
			}
			c.nc.SetReadDeadline(time.Time{})
		}
		c.say("P before\nA a 0 30")
		c.hear("P before")
		first := log.Pos()
		other.say("A x 0 30\nA y 0 30")
		c.say("A b 0 30\nP after\nA c 0 30")
		silent()
		n.Table().Committed(first)
		c.hear("A a 1 30")
		silent()
		n.Table().Committed(log.Pos() - 1)
		c.hear("A b 4 30")
		c.hear("P after")
		silent()
		n.Table().Committed(log.Pos())
		c.hear("A c 5 30")
	})
}

// When a node is no longer active, changes without a standby may be lost. So the client must get
// neither the answer nor a refusal: the connection is reset.
func TestAbandon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := clusterNode(t)
		c, idle := talkTo(t, n), talkTo(t, n)
		c.say("A a 0 30")
		n.Table().Abandon()
		if got, err := c.in.ReadString('\n'); err == nil {
			t.Errorf("received %q", got)
		}
		idle.say("P x")
		idle.hear("P x")
	})
}

// Before the node closes a connection after a malformed line, the client gets the answers that wait
// for the standbys.
func TestGoodbyeWaitsForStandbys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, log := clusterNode(t)
		c := talkTo(t, n)
		c.say("A a 0 30")
		n.Table().Committed(log.Pos())
		c.hear("A a 1 30")
		c.say("A b 0 30\nR a 1\nwhat is this") // the node closes the connection
		n.Table().Committed(log.Pos())
		c.hear("A b 2 30")
		c.hear("R a 1")
		c.hear("E ? ? bad-request")
	})
}

// The error that closes a connection is its last line, also while the session has yet to leave the queues (SPEC.md 6.5).
func TestNoGrantFollowsTheGoodbye(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, log := clusterNode(t)
		holder, closed, next := talkTo(t, n), talkTo(t, n), talkTo(t, n)
		holder.say("A a 0 30")
		closed.say("A a 0 30")
		next.say("A a 0 30")
		closed.say("A b 0 30\nwhat is this") // its session stays until the standbys have b
		holder.say("R a 1")
		n.Table().Committed(log.Pos())
		closed.hear("A b 2 30")
		closed.hear("E ? ? bad-request")
		next.hear("A a 4 30")
	})
}

// A grant that nobody got is undone when its connection closes. The node must not end before the disk has
// the undo as well, but a disk that hangs must not keep it.
func TestShutdownAwaitsTheUndoOfUnsentGrants(t *testing.T) {
	for diskTakes, want := range map[time.Duration]time.Duration{0: 0, 300 * time.Millisecond: 300 * time.Millisecond, time.Hour: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			n, log := clusterNode(t)
			c := talkTo(t, n)
			c.say("A a 0 30")
			granted, began := log.Pos(), time.Now()
			stopped := make(chan time.Duration, 1)
			go func() {
				_ = n.Shutdown(t.Context())
				stopped <- time.Since(began)
			}()
			synctest.Wait()
			if log.Pos() == granted {
				t.Fatal("the grant was not undone")
			}
			n.Table().Committed(granted)
			time.Sleep(diskTakes)
			n.Table().Committed(log.Pos())
			took := <-stopped
			if took != want {
				t.Errorf("the undo takes %v, and the stop %v; want %v", diskTakes, took, want)
			}
		})
	}
}

// With a stored table, only the answer to a release leaves before the flush, and only the others ask for one.
func TestReleaseNeedsNoFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, log := activeNode(t, contract.Disk)
		var flushes atomic.Int32
		n.cfg.Cluster.Flush = func() { flushes.Add(1) }
		n.Table().Written(log.Pos())
		c := talkTo(t, n)
		check := func(waits bool, wantFlushes int32) {
			t.Helper()
			c.nc.SetReadDeadline(time.Now().Add(time.Millisecond))
			_, err := c.in.Peek(1)
			c.nc.SetReadDeadline(time.Time{})
			if (err != nil) != waits || flushes.Load() != wantFlushes {
				t.Fatalf("the answer waits: %t, after %d requests for a flush", err != nil, flushes.Load())
			}
		}
		c.say("A k 0 30")
		n.Table().Written(log.Pos())
		check(true, 1)
		n.Table().Committed(log.Pos())
		c.hear("A k 1 30")

		c.say("R k 1")
		check(true, 1)
		n.Table().Written(log.Pos())
		c.hear("R k 1")

		// This tells of the release, but makes no change of its own.
		c.say("K k 1 30")
		check(true, 2)
		n.Table().Committed(log.Pos())
		check(false, 2)
	})
}

// halfClosed is a connection whose input has ended after some lines.
type halfClosed struct {
	net.Conn
	lines io.Reader
}

func (c halfClosed) Read(b []byte) (int, error) { return c.lines.Read(b) }

func TestHalfClosedClientGetsAFreeKey(t *testing.T) {
	for stall, want := range map[time.Duration]string{1200 * time.Millisecond: "A k 1 30\n", halfClosedFor + time.Second: ""} {
		synctest.Test(t, func(t *testing.T) {
			n, log := activeNode(t, contract.Disk)
			ours, theirs := net.Pipe()
			defer func() { _ = ours.Close() }()
			n.ServeConn(halfClosed{theirs, strings.NewReader("A k 0 30\n")})
			time.Sleep(stall)
			n.Table().Committed(log.Pos())
			got, _ := bufio.NewReader(ours).ReadString('\n')
			if held := n.Status().Held; got != want || (held == 1) != (want != "") {
				t.Errorf("after %v: %q, and %d locks are held", stall, got, held)
			}
		})
	}
}
