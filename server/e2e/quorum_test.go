package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// A single node with --replication quorum keeps its locks over kill -9 and over a stop.
func TestQuorumKeepsLocks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := startIn(t, dir, "--replication=quorum")
	a := n.dial()
	kept, released := a.acquire("kept", "3600"), a.acquire("released", "3600")
	a.release("released", released)
	last := kept
	for i := range 3 {
		if i == 1 {
			n.signal(syscall.SIGTERM)
			n.status(patience)
		} else {
			n.kill()
		}
		n = startIn(t, dir, "--replication=quorum")
		b := n.dial()
		b.send("A kept -1 60")
		b.want("T kept")
		token := b.acquire("released", "60")
		if token <= last {
			t.Errorf("token %d after %d", token, last)
		}
		last = token
		b.release("released", token)
	}
	b := n.dial()
	b.release("kept", kept)
	b.acquire("kept", "60")
}

// quorumCluster is three nodes, which have --replication quorum unless newCluster is given another mode.
type quorumCluster struct {
	t     *testing.T
	mode  string
	addrs []string
	dirs  []string
	peers string
	nodes []*process // nil: it does not run
}

// defaultMode gives the nodes of newCluster no --replication.
const defaultMode = ""

var portsUsed atomic.Int64

// fixedAddr returns an address for a node that stops and starts. Its port is below those that the
// kernel assigns, so no other test gets it meanwhile. This module can't import conformance/ports.
func fixedAddr(t *testing.T) string {
	t.Helper()
	for range 100 {
		addr := fmt.Sprintf("127.0.0.1:%d", 7000+(100*int64(os.Getpid())+portsUsed.Add(1))%3000)
		if l, err := net.Listen("tcp", addr); err == nil {
			l.Close()
			return addr
		}
	}
	t.Fatal("found no free port between 7000 and 9999")
	return ""
}

// newCluster returns a cluster whose nodes don't run yet.
func newCluster(t *testing.T, mode string) *quorumCluster {
	t.Helper()
	c := &quorumCluster{t: t, mode: mode, nodes: make([]*process, 3)}
	for range c.nodes {
		c.addrs, c.dirs = append(c.addrs, fixedAddr(t)), append(c.dirs, t.TempDir())
	}
	c.peers = strings.Join(c.addrs, ",")
	return c
}

func startQuorum(t *testing.T) *quorumCluster {
	t.Helper()
	c := newCluster(t, "quorum")
	c.startAll()
	return c
}

func (c *quorumCluster) startAll() {
	c.t.Helper()
	for i := range c.nodes {
		c.start(i)
	}
}

func (c *quorumCluster) start(i int, flags ...string) {
	c.t.Helper()
	c.nodes[i] = launch(c.t, c.command(i, flags...))
}

func (c *quorumCluster) command(i int, flags ...string) *exec.Cmd {
	all := []string{"--listen=" + c.addrs[i], "--peers=" + c.peers}
	if c.mode != defaultMode {
		all = append(all, "--replication="+c.mode)
	}
	return stiledCmd(stiled, c.dirs[i], append(all, flags...)...)
}

func (c *quorumCluster) end(i int, s os.Signal) {
	c.t.Helper()
	c.nodes[i].signal(s)
	c.nodes[i].status(patience)
	c.nodes[i] = nil
}

// try sends a line to a node and returns the answer, empty if there is none.
func (c *quorumCluster) try(i int, line string) string {
	nc, err := net.DialTimeout("tcp", c.addrs[i], time.Second)
	if err != nil {
		return ""
	}
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(4 * time.Second))
	fmt.Fprintln(nc, line)
	answer, _ := bufio.NewReader(nc).ReadString('\n')
	return strings.TrimSpace(answer)
}

// ask sends a line to one node after the other until one serves it, and returns its answer.
func (c *quorumCluster) ask(line string) (answer string, by int) {
	c.t.Helper()
	for begin := time.Now(); time.Since(begin) < patience; time.Sleep(5 * time.Millisecond) {
		for i := range c.nodes {
			answer = c.try(i, line)
			if answer != "" && !strings.HasPrefix(answer, "M ") && !strings.HasSuffix(answer, " no-active") && !strings.HasSuffix(answer, " stopping") {
				return answer, i
			}
		}
	}
	c.t.Fatalf("no node serves %q; the last answer was %q", line, answer)
	return "", 0
}

// isFree acquires a key for an hour.
func (c *quorumCluster) isFree(key string) (token uint64) {
	c.t.Helper()
	answer, _ := c.ask("A " + key + " -1 3600 nonce") // ask may send it twice
	if _, err := fmt.Sscanf(answer, "A "+key+" %d", &token); err != nil {
		c.t.Fatalf("%v: %q", err, answer)
	}
	return token
}

func (c *quorumCluster) isHeld(key, when string) (by int) {
	c.t.Helper()
	answer, by := c.ask("A " + key + " -1 60")
	if answer != "T "+key {
		c.t.Fatalf("%s: a held key was answered with %q", when, answer)
	}
	return by
}

// awaitMembers waits until some node has logged these members. Only the node that is active at the change must log them.
func (c *quorumCluster) awaitMembers(ids string) {
	c.t.Helper()
	line := fmt.Sprintf(`"members changed","ids":%q`, ids)
	hasLogged := func(p *process) bool { return strings.Contains(p.stderr(), line) }
	_, err := rig.Until(patience, "a node logs "+line, func() (bool, error) {
		return slices.ContainsFunc(c.nodes, hasLogged), nil
	})
	must(c.t, err)
}

// withAdmin returns a running node with the address at which it shows its state.
func (c *quorumCluster) withAdmin(i int) *node {
	c.t.Helper()
	var line struct{ Admin string }
	must(c.t, json.Unmarshal([]byte(c.nodes[i].waitFor(`"listen":`)), &line))
	return &node{process: c.nodes[i], addr: c.addrs[i], admin: line.Admin, dir: c.dirs[i]}
}

// Answered locks survive the death of the active node, a stop, and the death of all nodes. A minority
// serves nobody.
func TestQuorumCluster(t *testing.T) {
	t.Parallel()
	c := startQuorum(t)
	token := c.isFree("kept")
	active := c.isHeld("kept", "at the beginning")

	c.end(active, syscall.SIGKILL)
	next := c.isHeld("kept", "after kill -9 of the active node")
	if next == active {
		t.Fatal("a dead node answers")
	}
	c.start(active)
	c.end(next, syscall.SIGTERM)
	third := c.isHeld("kept", "after a stop of the active node")

	c.end(3-next-third, syscall.SIGKILL)
	for begin := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		answer := c.try(third, "A other -1 60")
		if strings.HasSuffix(answer, " no-active") {
			break
		}
		if strings.HasPrefix(answer, "A ") || time.Since(begin) > patience {
			t.Fatalf("a node without a majority answers %q", answer)
		}
	}
	c.end(third, syscall.SIGKILL)
	for i := range c.nodes {
		c.start(i)
	}
	c.isHeld("kept", "after the death of all nodes")
	if answer, _ := c.ask(fmt.Sprintf("R kept %d", token)); answer != fmt.Sprintf("R kept %d", token) {
		t.Errorf("the release was answered with %q", answer)
	}
}

// The list of peers can be changed while the cluster serves: one node takes the place of another. A list
// without a majority of the cluster is refused.
func TestQuorumOtherList(t *testing.T) {
	t.Parallel()
	c := startQuorum(t)
	c.isFree("kept")
	c.end(0, syscall.SIGKILL)
	for _, peers := range []string{c.addrs[0], c.addrs[0] + "," + c.addrs[1] + "#7," + c.addrs[2] + "#8", c.addrs[1] + "," + c.addrs[0] + "," + c.addrs[2]} {
		refusesToStart(t, stiled, c.dirs[0], 2, []string{"--replication=quorum", "--listen=" + c.addrs[0], "--peers=" + peers}, "--peers")
	}

	// Node 3 takes the place of node 2.
	c.addrs, c.dirs, c.nodes = append(c.addrs, fixedAddr(t)), append(c.dirs, t.TempDir()), append(c.nodes, nil)
	c.peers = fmt.Sprintf("%s#0,%s#1,%s#3", c.addrs[0], c.addrs[1], c.addrs[3])
	c.start(3)
	c.start(0)
	c.isHeld("kept", "with one new list")
	c.end(1, syscall.SIGTERM)
	c.start(1)
	c.awaitMembers("[0 1 3]")

	// A standby learns of the new members a little later. It applies the log in order, so a later lock shows that it has.
	c.isFree("later")
	for _, i := range []int{1, 3} {
		c.withAdmin(i).eventually("it has both locks", func(s state) bool { return s.Held == 2 })
	}
	c.end(2, syscall.SIGKILL)
	c.end(0, syscall.SIGKILL)
	if by := c.isHeld("kept", "with two nodes of the new list"); by != 1 && by != 3 {
		t.Errorf("node %d serves", by)
	}
}

// A grant that waits for the disk is answered before the connection closes after a malformed line.
func TestQuorumAnswersBeforeItCloses(t *testing.T) {
	t.Parallel()
	n := start(t, "--replication=quorum")
	for i := range 20 {
		c := n.dial()
		c.send("A key%d -1 60\n?", i)
		c.grant(fmt.Sprintf("key%d", i))
		c.want("E ? ? bad-request")
		c.closed()
	}
}

// repair runs a command of stiled that starts no node.
func repair(t *testing.T, status int, text string, args ...string) {
	t.Helper()
	cmd := exec.Command(stiled, args...)
	cmd.Env = rig.Environ()
	out, _ := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != status || !strings.Contains(string(out), text) {
		t.Fatalf("%q: status %d, %q; want %d and %q", args, got, out, status, text)
	}
}

// The operator's way from one surviving disk to a cluster that has its locks.
func TestQuorumLostMajority(t *testing.T) {
	t.Parallel()
	c := startQuorum(t)
	token := c.isFree("kept")
	survivor := c.isHeld("kept", "at the beginning")
	repair(t, 1, "in use by another process", "--force-new-cluster", "--state-dir="+c.dirs[survivor])
	repair(t, 1, "has no log", "--force-new-cluster", "--state-dir="+t.TempDir())
	c.end(survivor, syscall.SIGTERM)
	repair(t, 0, "are lost", "--force-new-cluster", "--state-dir="+c.dirs[survivor])
	for i := range c.nodes {
		if i != survivor {
			c.end(i, syscall.SIGKILL)
			repair(t, 0, "Moved the log", "--discard-log", "--state-dir="+c.dirs[i])
		}
	}
	for i := range c.nodes {
		c.start(i)
	}
	c.isHeld("kept", "in the new cluster")
	if next := c.isFree("new"); next>>32 < token>>32+45 {
		t.Errorf("token %d after %d: want it far above those that lost nodes may have granted", next, token)
	}
}

// A node warns of a torn write, and does not ignore its log when the setting is forgotten.
func TestQuorumLogAtStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := startIn(t, dir, "--replication=quorum")
	n.dial().acquire("kept", "3600")
	n.kill()
	refusesToStart(t, stiled, dir, 2, nil, "set --replication quorum")

	file := filepath.Join(dir, "wal", "0000000000000000.wal")
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, append(data, "torn"...), 0o600); err != nil {
		t.Fatal(err)
	}
	n = startIn(t, dir, "--replication=quorum")
	n.waitFor("log truncated")
	c := n.dial()
	c.send("A kept -1 60")
	c.want("T kept")

	n.kill()
	if err := os.Truncate(file, 0); err != nil {
		t.Fatal(err)
	}
	refusesToStart(t, stiled, dir, 1, []string{"--replication=quorum"}, "missing or empty")
}

// A node that was started without its list of peers grants locks beside its cluster, and says so.
func TestQuorumForgottenPeers(t *testing.T) {
	t.Parallel()
	c := startQuorum(t)
	c.end(0, syscall.SIGKILL)
	start(t, "--replication=quorum", "--listen="+c.addrs[0]).waitFor("nodes of a cluster dial this node")
}
