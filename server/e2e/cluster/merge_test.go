package cluster

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// acquireMany asks a node for n keys without waiting, each for an hour, and returns how many it has granted.
func acquireMany(tb testing.TB, node *rig.Node, n int) (granted int) {
	tb.Helper()
	conn, err := net.Dial("tcp", node.Listen)
	must(tb, err)
	defer func() { _ = conn.Close() }()
	must(tb, conn.SetDeadline(time.Now().Add(5*time.Minute)))
	go func() {
		requests := bufio.NewWriter(conn)
		for i := range n {
			_, _ = fmt.Fprintf(requests, "A orders/%08d -1 3600 nonce-%016d\n", i, time.Now().UnixNano())
		}
		_ = requests.Flush() // the reader notices a failure
	}()
	answers := bufio.NewReader(conn)
	for range n {
		answer, err := answers.ReadString('\n')
		must(tb, err)
		if strings.HasPrefix(answer, "A ") {
			granted++
		} else if !strings.HasPrefix(answer, "T ") {
			tb.Fatalf("node %d answers %q", node.ID, answer)
		}
	}
	return granted
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// restartAlone restarts the first node, which serves with an empty table before its network works.
func (c *cluster) restartAlone() {
	c.t.Helper()
	c.Net.Cut(1, 2)
	c.Node(1).Kill()
	c.start(1)
	c.active(1)
}

// In async mode, the first node restarts with a late network. It gets the locks of an active peer, and those of a
// standby. Either node may run the latest release.
func TestEmptyFirstNodeMerges(t *testing.T) {
	t.Parallel()
	const locks = 1000
	for name, tt := range map[string]struct {
		pausedPeer   bool
		releasedNode int
	}{
		"an active peer":           {},
		"a standby":                {pausedPeer: true},
		"at a node of the release": {pausedPeer: true, releasedNode: 1},
		"a standby of the release": {pausedPeer: true, releasedNode: 2},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 2, true, "--replication=async")
			if tt.releasedNode != 0 {
				c.Node(tt.releasedNode).Binary = released(t, "stiled")
			}
			ok(t, c.StartAll())
			c.settled(1)
			acquireMany(t, c.Node(1), locks)
			until(t, "the standby has the locks", func() bool { return c.status(2).Held == locks })
			time.Sleep(2 * time.Second) // a merge has always had the changes of the last second
			if tt.pausedPeer {
				c.Node(2).Pause()
			}
			c.restartAlone()
			c.Net.Heal()
			c.Node(2).Resume()
			c.settled(1)
			if again := acquireMany(t, c.Node(1), locks); again != 0 {
				t.Errorf("%d of %d locks are granted again", again, locks)
			}
		})
	}
}

// BenchmarkMerge measures for how long the first node does not serve while it merges the table of the second. The first
// node has the same locks, or has lost them in a restart.
func BenchmarkMerge(b *testing.B) {
	for _, locks := range []int{10_000, 1_000_000} {
		for _, first := range []string{"same", "empty"} {
			b.Run(fmt.Sprintf("%d/%s", locks, first), func(b *testing.B) {
				var total time.Duration
				for b.Loop() {
					total += timeMerge(b, locks, first == "empty")
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(float64(total.Milliseconds())/float64(b.N), "ms-stopped")
			})
		}
	}
}

func timeMerge(b *testing.B, locks int, restart bool) time.Duration {
	c, err := rig.New(rig.Options{Binary: stiled, Nodes: 2, Relays: true, Dir: b.TempDir(), Flags: []string{"--replication=async"}})
	must(b, err)
	defer c.Close()
	settle := func() {
		_, err := c.WaitSettled(1, time.Minute)
		must(b, err)
	}
	must(b, c.StartAll())
	settle()
	acquireMany(b, c.Node(1), locks)
	settle()
	time.Sleep(2 * time.Second)
	c.Net.Cut(1, 2)
	if restart {
		c.Node(1).Kill()
		must(b, c.Node(1).Start())
	}
	time.Sleep(3 * time.Second)

	conn, err := rig.Dial(c.Node(1).Listen)
	must(b, err)
	defer func() { _ = conn.Close() }()
	c.Net.Heal()
	var longest time.Duration
	for served, end := time.Now(), time.Now().Add(5*time.Second); served.Before(end); time.Sleep(time.Millisecond) {
		answer, err := conn.Ask(time.Minute, "A probe/%d -1 1", time.Now().UnixNano())
		must(b, err)
		if strings.HasPrefix(answer, "A ") {
			longest = max(longest, time.Since(served))
			served = time.Now()
		}
	}
	settle()
	if again := acquireMany(b, c.Node(1), locks); again != 0 {
		b.Fatalf("%d of %d locks are granted again", again, locks)
	}
	return longest
}
