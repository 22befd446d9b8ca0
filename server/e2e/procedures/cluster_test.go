package procedures

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/testca"
)

// The names of the secret files, as in the manual.
const (
	clientSecret  = "clients"
	clusterSecret = "cluster"
	adminSecret   = "admin"
	readSecret    = "read"
	accountSecret = "billing"
)

// secretsDir stands for the node's own directory in the settings.
const secretsDir = "/etc/stile/secrets"

// A cluster has four machines, of which the last one is a spare. A node's id is one less than its machine's number.
type cluster struct {
	*rig.Cluster
	t     *testing.T
	mode  string
	dir   string
	ca    *testca.CA  // of the first certificates
	list  []*rig.Node // the nodes in peers
	pairs []*pair

	clientAddrs  string
	clientFile   string // the secret of the programs that acquire locks
	operatorFile string // the secret for stile status
}

// newCluster gives each machine the settings, a certificate and its own copies of the secrets. It starts no node.
func newCluster(t *testing.T, mode, settings string) *cluster {
	t.Helper()
	c := &cluster{t: t, mode: mode, dir: t.TempDir(), clientFile: clientSecret, operatorFile: adminSecret}
	flags := []string{
		"--replication=" + mode,
		// The manual's admin port asks for a secret, and the rig's does not.
		"--admin-require-secret",
		// A busy machine must cause no split brain.
		"--heartbeat=500ms", "--failure-timeout=4s", "--startup-timeout=15s",
	}
	var err error
	c.Cluster, err = rig.New(rig.Options{Binary: stiled, Nodes: 4, Dir: c.dir, Flags: flags})
	ok(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the nodes wrote:\n%s", c.Logs())
		}
		c.Close()
	})
	c.list = c.machines(1, 2, 3)
	for _, n := range c.Nodes() {
		c.write(c.nodeFile(n, "stiled.yaml"), strings.ReplaceAll(settings, secretsDir, c.nodeFile(n, "")))
	}
	for _, name := range []string{clientSecret, clusterSecret, adminSecret, readSecret, accountSecret} {
		secret := rand.Text()
		c.giveNodes(name, secret)
		c.giveClients(name, secret)
	}
	c.ca = testca.New(t, "first")
	c.trustOnly(c.ca)
	c.issueToNodes(c.ca)
	return c
}

func (c *cluster) trustOnly(ca *testca.CA) {
	c.t.Helper()
	c.giveNodes(caFile, c.read(ca.File))
	c.giveClients(caFile, c.read(ca.File))
}

func (c *cluster) issueToNodes(ca *testca.CA) {
	for _, n := range c.Nodes() {
		host, _, _ := strings.Cut(n.Advertise, ":")
		ca.IssueTo(c.nodeFile(n, nodeCert), c.nodeFile(n, nodeKey), "node", []string{host}, nil)
	}
}

// setUp starts the nodes of the list, and then the clients.
func (c *cluster) setUp() {
	c.t.Helper()
	for _, n := range c.list {
		c.start(n)
	}
	c.awaitFirstActive()
	until(c.t, c.checkStatus)
	c.clientAddrs = addrsOf(c.list)
	c.pairs = []*pair{startPair(c, rereadsFiles), startPair(c, readsFilesOnce)}
}

func (c *cluster) machines(numbers ...int) (nodes []*rig.Node) {
	for _, number := range numbers {
		nodes = append(nodes, c.Node(number))
	}
	return nodes
}

func idOf(n *rig.Node) int { return n.ID - 1 }

func addrsOf(nodes []*rig.Node) string {
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Advertise)
	}
	return strings.Join(addrs, ",")
}

// start starts a node with the present list. The rig's flags override the file's addresses and its state directory.
func (c *cluster) start(n *rig.Node) {
	c.t.Helper()
	var peers []string
	for _, peer := range c.list {
		peers = append(peers, fmt.Sprintf("%s#%d", peer.Advertise, idOf(peer)))
	}
	n.Peers = strings.Join(peers, ",")
	ok(c.t, n.Launch("--config", c.nodeFile(n, "stiled.yaml")))
	ok(c.t, n.WaitListens(patience))
}

func (c *cluster) stop(n *rig.Node) {
	c.t.Helper()
	status, err := n.Stop(patience)
	ok(c.t, err)
	if status != 0 {
		c.t.Fatalf("machine %d: the node ended with status %d", n.ID, status)
	}
}

// restart restarts one node at a time, and waits until it is ready.
func (c *cluster) restart(nodes []*rig.Node) {
	c.t.Helper()
	for _, n := range nodes {
		c.stop(n)
		c.start(n)
		c.awaitProbe(n, "/readyz")
	}
}

func (c *cluster) nodeFile(n *rig.Node, name string) string {
	return filepath.Join(c.dir, fmt.Sprint("machine", n.ID), name)
}

// clientsFile returns a file that the clients and the operator share.
func (c *cluster) clientsFile(name string) string { return filepath.Join(c.dir, "clients", name) }

func (c *cluster) giveNodes(name, content string) {
	c.t.Helper()
	for _, n := range c.Nodes() {
		c.write(c.nodeFile(n, name), content)
	}
}

func (c *cluster) giveClients(name, content string) {
	c.t.Helper()
	c.write(c.clientsFile(name), content)
}

func (c *cluster) write(path, content string) {
	c.t.Helper()
	ok(c.t, os.MkdirAll(filepath.Dir(path), 0o700))
	ok(c.t, os.WriteFile(path, []byte(content), 0o600))
}

func (c *cluster) read(path string) string {
	c.t.Helper()
	content, err := os.ReadFile(path)
	ok(c.t, err)
	return string(content)
}
