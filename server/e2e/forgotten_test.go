package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/testca"
)

// namedWithin is how soon after a reload the other nodes must name a forgotten node.
const namedWithin = time.Minute

// fileCluster is three nodes, each with its own files for the settings that name a file.
type fileCluster struct {
	*quorumCluster
	folders [3]string
}

// startWithFiles starts a cluster. files has the content for each setting, and flags the further flags of each node.
func startWithFiles(t *testing.T, mode string, files map[string]string, flags func(i int) []string) *fileCluster {
	t.Helper()
	c := &fileCluster{quorumCluster: newCluster(t, mode)}
	for i := range c.nodes {
		c.folders[i] = t.TempDir()
		c.write(i, files)
		args := []string{"--replication=" + mode, "--listen=" + c.addrs[i], "--peers=" + c.peers, "--failure-timeout=10s", "--log-level=info"}
		for setting := range files {
			args = append(args, "--"+setting+"="+filepath.Join(c.folders[i], setting))
		}
		if flags != nil {
			args = append(args, flags(i)...)
		}
		c.nodes[i] = launch(t, stiledCmd(stiled, c.dirs[i], args...))
	}
	for _, n := range c.nodes {
		n.waitFor(`"peer connected"`)
	}
	return c
}

func (c *fileCluster) write(i int, files map[string]string) {
	c.t.Helper()
	for setting, content := range files {
		must(c.t, os.WriteFile(filepath.Join(c.folders[i], setting), []byte(content), 0o600))
	}
}

func (c *fileCluster) reload(files map[string]string, nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		c.write(i, files)
		c.nodes[i].signal(syscall.SIGHUP)
	}
}

func (c *fileCluster) await(what string, ok func() bool) {
	c.t.Helper()
	_, err := rig.Until(namedWithin, what, func() (bool, error) {
		time.Sleep(50 * time.Millisecond)
		return ok(), nil
	})
	must(c.t, err)
}

func (c *fileCluster) awaitNoProblem() {
	c.t.Helper()
	for i := range c.nodes {
		n := c.withAdmin(i)
		c.await(fmt.Sprintf("node %d is ready, and has no problem", i), func() bool {
			s, err := fetch(n.admin)
			return err == nil && s.Ready && len(s.Problems) == 0
		})
	}
}

// awaitProblem waits until the only problem of the first two nodes is about the last node, and has the text.
func (c *fileCluster) awaitProblem(text string) {
	c.t.Helper()
	for i := range 2 {
		n := c.withAdmin(i)
		c.await(fmt.Sprintf("node %d reports %q of node 2", i, text), func() bool {
			s := n.state()
			return s.Ready && len(s.Problems) == 1 && strings.HasPrefix(s.Problems[0], "node 2 at ") && strings.Contains(s.Problems[0], text)
		})
	}
}

// awaitLogged waits until the first node has logged each text about the last node.
func (c *fileCluster) awaitLogged(texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		c.await(fmt.Sprintf("node 0 logs %q of node 2", text), func() bool {
			return slices.ContainsFunc(c.nodes[0].Lines(), func(line string) bool {
				return strings.Contains(line, `"peer":2`) && strings.Contains(line, text)
			})
		})
	}
}

// neverLogged checks that no node has logged the text.
func (c *fileCluster) neverLogged(text string) {
	c.t.Helper()
	for i, n := range c.nodes {
		if strings.Contains(n.stderr(), text) {
			c.t.Errorf("node %d has logged %q", i, text)
		}
	}
}

func contentOf(t *testing.T, file string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	must(t, err)
	return string(content)
}

// In each mode, the other nodes name a node that has missed a change.
func TestForgottenNode(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "sync", "quorum"} {
		for name, run := range map[string]func(*testing.T, string){
			"cluster secret": forgetClusterSecret, "other files": forgetOtherFiles, "settings": forgetSettings,
		} {
			t.Run(mode+"/"+name, func(t *testing.T) {
				t.Parallel()
				run(t, mode)
			})
		}
	}
}

func forgetClusterSecret(t *testing.T, mode string) {
	t.Helper()
	c := startWithFiles(t, mode, map[string]string{"cluster-secret-file": "old-cluster-secret"}, nil)
	c.awaitNoProblem()
	rotated := map[string]string{"cluster-secret-file": "new-cluster-secret"}
	c.reload(rotated, 0, 1)
	c.awaitProblem("--cluster-secret-file")
	c.reload(rotated, 2)
	c.awaitNoProblem()
	c.neverLogged("peer unreachable")
}

// The last node misses the first step of each rotation. The cluster works, so that is no problem.
func forgetOtherFiles(t *testing.T, mode string) {
	t.Helper()
	old, other := testca.New(t, "old"), testca.New(t, "new")
	cert, key := old.Issue("node", []string{"127.0.0.1"}, nil)
	c := startWithFiles(t, mode, map[string]string{
		"secret-file": "old-client-secret", "admin-secret-file": "old-admin-secret", "read-secret-file": "old-read-secret",
		"tls-cert": contentOf(t, cert), "tls-key": contentOf(t, key), "tls-client-ca": contentOf(t, old.File),
	}, nil)
	c.awaitNoProblem()
	c.neverLogged("different settings")
	c.reload(map[string]string{
		"secret-file":       "new-client-secret\nold-client-secret",
		"admin-secret-file": "new-admin-secret\nold-admin-secret",
		"read-secret-file":  "new-read-secret\nold-read-secret",
		"tls-client-ca":     contentOf(t, other.File) + contentOf(t, old.File),
	}, 0, 1)
	c.awaitLogged("--secret-file is 1 there and 2 here", "--admin-secret-file is 1 there", "--read-secret-file is 1 there",
		"CAs in --tls-client-ca", "CAs in --tls-ca")
	c.awaitNoProblem()
}

func forgetSettings(t *testing.T, mode string) {
	t.Helper()
	c := startWithFiles(t, mode, nil, func(i int) []string {
		if i == 2 {
			return nil
		}
		return []string{"--max-lease=1h", "--failback-delay=manual"}
	})
	c.awaitLogged("--max-lease is 24h0m0s there and 1h0m0s here", "--failback-delay is 1s there and manual here")
	c.awaitNoProblem()

	c.end(0, syscall.SIGTERM)
	longer := c.peers + "," + fixedAddr(t)
	c.nodes[0] = launch(t, stiledCmd(stiled, c.dirs[0], "--replication="+mode, "--listen="+c.addrs[0], "--peers="+longer))
	c.awaitLogged("lists of peers differ, but are compatible")
}

// A node that has missed the replacement of the CA could not connect again, although its connections stay open.
func TestForgottenCA(t *testing.T) {
	t.Parallel()
	filesOf := func(ca *testca.CA) map[string]string {
		cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
		return map[string]string{"tls-cert": contentOf(t, cert), "tls-key": contentOf(t, key), "tls-client-ca": contentOf(t, ca.File)}
	}
	c := startWithFiles(t, "async", filesOf(testca.New(t, "old")), nil)
	c.awaitNoProblem()
	replaced := filesOf(testca.New(t, "new"))
	c.reload(replaced, 0, 1)
	c.awaitProblem("certificate is refused")
	c.reload(replaced, 2)
	c.awaitNoProblem()
}
