package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// A node waits 30 s for a missing peer, which is longer than patience. So each test here that expects an answer also
// shows that no node has waited that long.

var endings = map[string]os.Signal{"SIGKILL": syscall.SIGKILL, "SIGTERM": syscall.SIGTERM}

// kept has a lock and a record that must be kept, and a released lock that must not come back.
type kept struct {
	ask          func(line string) string
	t            *testing.T
	lock, record uint64
	lastToken    uint64
}

func keepSome(t *testing.T, ask func(line string) string) *kept {
	t.Helper()
	s := &kept{ask: ask, t: t}
	s.lock = s.acquire("lock")
	s.record = s.acquire("record")
	s.want(fmt.Sprintf("F record %d 3600 =done", s.record), fmt.Sprint("F record ", s.record))
	s.check()
	return s
}

func (s *kept) want(line, prefix string) string {
	s.t.Helper()
	answer := s.ask(line)
	if !strings.HasPrefix(answer, prefix) {
		s.t.Fatalf("%s: got %q, want %q", line, answer, prefix)
	}
	return answer
}

func (s *kept) acquire(key string) uint64 {
	s.t.Helper()
	_, token, _ := rig.Granted(s.want(fmt.Sprintf("A %s -1 3600 after-%d", key, s.lastToken), "A "+key+" "))
	if token <= s.lastToken {
		s.t.Errorf("token %d after %d", token, s.lastToken)
	}
	s.lastToken = token
	return token
}

func (s *kept) check() {
	s.t.Helper()
	s.want("A lock -1 60", "T lock")
	s.want("W lock", fmt.Sprint("W lock ", s.lock))
	record := s.want("W record", fmt.Sprint("W record ", s.record))
	if !strings.Contains(record, "=done") {
		s.t.Errorf("the record is %q", record)
	}
	s.want(fmt.Sprint("R released ", s.acquire("released")), "R released ")
}

// ask sends a line on a connection of its own.
func (n *node) ask(line string) string {
	n.t.Helper()
	c := n.dial()
	c.send("%s", line)
	return c.line()
}

func (c *quorumCluster) answer(line string) string {
	c.t.Helper()
	answer, _ := c.ask(line)
	return answer
}

func startDefault(t *testing.T) *quorumCluster {
	t.Helper()
	c := newCluster(t, defaultMode)
	c.startAll()
	c.awaitInSync(1, 2)
	return c
}

// awaitInSync waits until node 0 is active, with these standbys.
func (c *quorumCluster) awaitInSync(standbys ...int) {
	c.t.Helper()
	c.withAdmin(0).eventually(fmt.Sprint("in sync are ", standbys), func(s state) bool {
		return s.Cluster.Role == "active" && slices.Equal(s.Cluster.InSync, standbys)
	})
	for _, i := range standbys {
		c.withAdmin(i).eventually("the standby is ready", func(s state) bool { return s.Ready })
	}
}

func (c *quorumCluster) endAll(s os.Signal) {
	c.t.Helper()
	for _, p := range c.nodes {
		p.signal(s)
	}
	for _, p := range c.nodes {
		p.status(patience)
	}
}

func TestSingleNodeKeepsItsTable(t *testing.T) {
	t.Parallel()
	for name, ending := range endings {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := start(t)
			s := keepSome(t, func(line string) string { return n.ask(line) })
			for range 3 {
				n.signal(ending)
				n.status(patience)
				n = startIn(t, n.dir) // on another port
				s.check()
			}
		})
	}
}

func TestClusterKeepsItsTable(t *testing.T) {
	t.Parallel()
	for name, ending := range endings {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startDefault(t)
			s := keepSome(t, c.answer)
			for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}} {
				c.endAll(ending)
				for _, i := range order {
					c.start(i)
				}
				s.check()
			}
		})
	}
}

func TestDowntimeDoesNotCountAgainstALease(t *testing.T) {
	t.Parallel()
	const lease = 4 * time.Second
	n := start(t)
	n.dial().acquire("key", fmt.Sprint(lease.Seconds()))
	n.kill()
	time.Sleep(lease)
	c := startIn(t, n.dir).dial()
	c.send("A key -1 60")
	c.want("T key")
	c.send("A key 0 60")
	c.grant("key")
}

func TestSingleNodeGrowsToThree(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultMode)
	n := startIn(t, c.dirs[0], "--listen="+c.addrs[0])
	s := keepSome(t, c.answer)
	n.signal(syscall.SIGTERM)
	n.status(patience)

	c.start(0)
	c.nodes[0].waitFor(`"listen":`)
	c.start(1)
	c.start(2)
	c.awaitInSync(1, 2)
	s.check()
	c.end(0, syscall.SIGTERM)
	s.check()
}

func TestNewClusterDoesNotWaitForNodesThatAreNotStarted(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultMode)
	c.start(1)
	c.isFree("key")
}

func TestLastStandbyInSyncServesAtOnce(t *testing.T) {
	t.Parallel()
	c := startDefault(t)
	s := keepSome(t, c.answer)
	c.awaitInSync(1, 2)
	time.Sleep(time.Second) // some heartbeats tell the standbys that they are in sync
	c.nodes[1].signal(syscall.SIGKILL)
	c.end(0, syscall.SIGKILL)
	s.check()
}

// awaitGone ends standbys, and waits until node 0 has gone on without them.
func (c *quorumCluster) awaitGone(standbys ...int) {
	c.t.Helper()
	for _, i := range standbys {
		c.end(i, syscall.SIGKILL)
	}
	for _, i := range standbys {
		c.withAdmin(0).problem(fmt.Sprintf("node %d at %s is unreachable", i, c.addrs[i]))
	}
	c.isFree("after-their-end") // whose flush covers all that the node has stored before
}

func TestWaitForAPeerThatMayHaveLocks(t *testing.T) {
	t.Parallel()
	c := startDefault(t)
	c.awaitGone(1, 2)
	c.end(0, syscall.SIGKILL)
	c.start(1, "--startup-timeout=100ms")
	c.start(2, "--startup-timeout=100ms")

	waiting := c.withAdmin(1)
	waiting.problem(fmt.Sprintf("waits for node 0 (%s)", c.addrs[0]))
	var line struct {
		AtMost time.Duration `json:"at_most"`
	}
	logged := waiting.waitFor(`"address":"` + c.addrs[0] + `","at_most"`)
	must(t, json.Unmarshal([]byte(logged), &line))
	if line.AtMost < 20*time.Second || line.AtMost > 30*time.Second || !strings.Contains(logged, "waiting for a peer") {
		t.Errorf("the log has %s", logged)
	}
	for i := 1; i < 3; i++ {
		answer := c.try(i, "A free 1 60")
		if answer != "T free" || c.withAdmin(i).state().Ready {
			t.Errorf("node %d answers %q, or is ready", i, answer)
		}
	}

	c.start(0)
	c.isHeld("after-their-end", "when all nodes are back")
}
