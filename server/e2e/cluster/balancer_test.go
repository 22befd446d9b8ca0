package cluster

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/testca"
)

// oneAddress is a cluster of three nodes with --listen-forward.
type oneAddress struct {
	*cluster
	forward map[int]string // by node
	ca      *testca.CA     // nil: no TLS
}

// balancerIP is in the certificate of every node.
const balancerIP = "127.0.0.1"

func startOneAddress(t *testing.T, ca *testca.CA, flags ...string) *oneAddress {
	t.Helper()
	c := &oneAddress{cluster: newCluster(t, 3, false, flags...), forward: map[int]string{}, ca: ca}
	for _, n := range c.Nodes() {
		c.forward[n.ID] = freeAddr(t, balancerIP)
		c.start(n.ID)
	}
	c.settled(1)
	return c
}

func (c *oneAddress) start(id int, flags ...string) {
	c.t.Helper()
	flags = append(flags, "--listen-forward", c.forward[id])
	if c.ca != nil {
		host, _, _ := net.SplitHostPort(c.Node(id).Advertise)
		cert, key := c.ca.Issue(fmt.Sprint("node", id), []string{host, balancerIP}, nil)
		flags = append(flags, "--tls-cert", cert, "--tls-key", key, "--tls-client-ca", c.ca.File)
	}
	c.cluster.start(id, flags...)
}

// dialForward makes a raw connection to a node's --listen-forward.
func (c *oneAddress) dialForward(id int) *rig.Conn {
	c.t.Helper()
	conn, err := rig.Dial(c.forward[id])
	ok(c.t, err)
	c.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// balancer starts a TCP load balancer of the manual, and returns its address.
func (c *oneAddress) balancer(heading string) string {
	c.t.Helper()
	return startDocumentedProxy(c.t, heading, "5628", []string{c.forward[1], c.forward[2], c.forward[3]})
}

func fileWith(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	ok(t, os.WriteFile(name, []byte(text), 0o600))
	return name
}
