//go:build linux

package faults

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/testca"
	"github.com/stile-lock/stile/server/e2e/faults/internal/callers"
	"github.com/stile-lock/stile/server/e2e/faults/internal/disk"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
	"github.com/stile-lock/stile/server/e2e/faults/internal/names"
)

const (
	// failureTimeout and defaultStartupTimeout are the nodes' defaults.
	failureTimeout        = time.Second
	defaultStartupTimeout = time.Second
	// startupTimeout outlasts every fault. So a node that starts has no right to serve alone, unless a fault wants that.
	startupTimeout = time.Minute
)

// cluster is a rig.Cluster in which each node has a disk, a DNS server, an HTTP port and an audit log.
// The nodes know each other by names.
type cluster struct {
	*rig.Cluster
	Net       links
	ca        *testca.CA // nil without TLS
	dir       string
	disks     map[int]disk.Disk
	resolvers map[int]*names.Server

	startupTimeouts map[int]time.Duration // for the nodes that don't start with startupTimeout
}

// nodeNetwork has the address of every node, and of no caller.
const nodeNetwork = "127.0.1.0/24"

func nodeIP(id int) string { return fmt.Sprint("127.0.1.", id) }

func nodeName(id int) string { return fmt.Sprintf("node%d.stile.test", id) }

func httpAddr(id int) string { return nodeIP(id) + ":5627" }

// resolverIP is the address of a node's DNS server, or of the one for rig.Clients.
func resolverIP(id int) string { return fmt.Sprint("127.0.2.", 100+id) }

func resolverSettings(id int) string { return "nameserver " + resolverIP(id) + "\n" }

// newCluster prepares a cluster with an account for each caller. It starts no node.
func newCluster(t *testing.T, p plan, accounts []string) *cluster {
	t.Helper()
	c := &cluster{dir: p.Dir, disks: map[int]disk.Disk{}, resolvers: map[int]*names.Server{}, startupTimeouts: map[int]time.Duration{}}
	var list strings.Builder
	for _, name := range accounts {
		fmt.Fprintf(&list, "%s: {secret-file: %s, keys: [%s, %s]}\n", name, c.secretFile(t, name), strings.Join(callers.Prefixes, ", "), callers.BallastPrefix)
	}
	flags := []string{
		"--replication=" + string(p.Mode), "--failback-delay=500ms",
		"--accounts-file=" + c.write(t, "accounts.yaml", list.String()),
		"--admin-secret-file=" + c.secretFile(t, "admin"), "--cluster-secret-file=" + c.secretFile(t, "cluster"),
	}
	if p.LongLog {
		flags = append(flags, "--audit-prefixes="+strings.Join(callers.Prefixes, ",")) // all but the ballast
	}
	if p.TLS {
		flags = append(flags, c.issueCertificate(t, p.Nodes)...)
	}
	var err error
	c.Cluster, err = rig.New(rig.Options{
		Nodes: p.Nodes, Relays: !p.NoRelays, Dir: p.Dir, Flags: flags,
		Command: func(n *rig.Node) []string { return c.command(p, n) },
	})
	ok(t, err)
	c.Net = c.Cluster.Net
	if p.NoRelays {
		c.Net = &firewall{t: t, cluster: c.Cluster}
	}

	hosts := map[string]netip.Addr{}
	for _, n := range c.Nodes() {
		name := nodeName(n.ID)
		hosts[name] = netip.MustParseAddr(nodeIP(n.ID))
		n.Advertise = net.JoinHostPort(name, port(n))
		c.write(t, fmt.Sprintf("node%d.resolv.conf", n.ID), resolverSettings(n.ID))
		d, err := disk.Mount(p.Disk, n.StateDir(), p.diskSizeOf(n.ID))
		ok(t, err)
		c.disks[n.ID] = d
		t.Cleanup(func() { ok(t, d.Unmount()) })
	}
	for id := rig.Clients; id <= p.Nodes; id++ {
		resolver, err := names.Serve(resolverIP(id)+":53", hosts)
		ok(t, err)
		c.resolvers[id] = resolver
		t.Cleanup(func() { ok(t, resolver.Close()) })
	}
	t.Cleanup(c.Close)
	return c
}

// issueCertificate returns the flags for one certificate, which is valid for every node and for the proxies in front of them.
func (c *cluster) issueCertificate(t *testing.T, nodes int) (flags []string) {
	t.Helper()
	hosts := []string{"127.0.0.1"}
	for id := 1; id <= nodes; id++ {
		hosts = append(hosts, nodeName(id), nodeIP(id))
	}
	c.ca = testca.New(t, "faults")
	certificate, key := c.ca.Issue("node", hosts, nil)
	return []string{"--tls-cert=" + certificate, "--tls-key=" + key, "--tls-ca=" + c.ca.File}
}

// stateDir is below the root of the node's disk, so that the node has to create it.
func (c *cluster) stateDir(id int) string { return filepath.Join(c.disks[id].Dir(), "lib/state") }

// port is the port at which peers and clients reach a node.
func port(n *rig.Node) string { return n.Advertise[strings.LastIndex(n.Advertise, ":")+1:] }

// command starts a node with mounts of its own, in which only its own DNS server is set.
func (c *cluster) command(p plan, n *rig.Node) []string {
	const script = `mount --bind "$0" /etc/resolv.conf && exec "$@"`
	settings := filepath.Join(c.dir, fmt.Sprintf("node%d.resolv.conf", n.ID))
	args := n.Args("--state-dir", c.stateDir(n.ID), "--http", httpAddr(n.ID), "--audit-log", c.auditLog(n.ID))
	if p.Mode != judge.Sync { // which must be safe with the default
		args = append(args, fmt.Sprint("--startup-timeout=", cmp.Or(c.startupTimeouts[n.ID], startupTimeout)))
	}
	if p.OneAddress {
		args = append(args, "--listen-forward", forwardAddr(n.ID))
	}
	return append([]string{"unshare", "--mount", "sh", "-c", script, settings, p.Stiled}, args...)
}

// auditLog is not on the node's disk, because nothing promises that it survives a power cut.
func (c *cluster) auditLog(id int) string {
	return filepath.Join(c.dir, fmt.Sprintf("node%d.audit", id))
}

func (c *cluster) write(t *testing.T, name, content string) (path string) {
	t.Helper()
	path = filepath.Join(c.dir, name)
	ok(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func (c *cluster) secretPath(name string) string { return filepath.Join(c.dir, name+".secret") }

func (c *cluster) secretFile(t *testing.T, name string) (path string) {
	t.Helper()
	return c.write(t, filepath.Base(c.secretPath(name)), callers.Secret(name)+"\n")
}

func (c *cluster) ids() (ids []int) {
	for _, n := range c.Nodes() {
		ids = append(ids, n.ID)
	}
	return ids
}

func (c *cluster) targetNodes(oneAddress bool) (nodes []callers.Node) {
	for _, n := range c.Nodes() {
		node := callers.Node{Addr: n.Advertise, HTTP: httpAddr(n.ID), Admin: n.Admin, Direct: n.Listen}
		if oneAddress {
			node.Direct = forwardAddr(n.ID)
		}
		nodes = append(nodes, node)
	}
	return nodes
}

// serving returns the nodes that say that they serve clients.
func (c *cluster) serving() (ids []int) {
	for _, n := range c.Nodes() {
		status, err := n.Status()
		if err == nil && status.Serves() {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

var adminClient = http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

// get reads a document of a node's admin port.
func (c *cluster) get(id int, path string, document any) error {
	response, err := adminClient.Get("http://" + c.Node(id).Admin + path)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("node %d answers %s with %s", id, path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(document)
}
