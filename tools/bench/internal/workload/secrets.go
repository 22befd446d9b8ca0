package workload

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

const (
	securedHost = "127.0.1.1" // of the first node in package rig
	account     = "speed"
)

// secrets are the files that `stile setup` has made for one node with an account. Valkey uses the same certificate.
type secrets struct {
	dir      string
	url      string // of the account
	password string // of Valkey's user
}

func (s *secrets) caFile() string { return filepath.Join(s.dir, "ca.pem") }

func (s *secrets) ofNode(file string) string { return filepath.Join(s.dir, "nodes", securedHost, file) }

// makeSecrets comes before the start of a speed program, which then trusts their CA.
func (r *round) makeSecrets() error {
	if r.stage.secrets != nil {
		return nil
	}
	dir, err := os.MkdirTemp("", "stile-bench-")
	if err != nil {
		return err
	}
	r.stage.stops = append(r.stage.stops, func() { _ = os.RemoveAll(dir) })
	for _, args := range [][]string{{"setup", "create", dir, securedHost}, {"setup", "account", dir, account, "--keys", "speed/"}} {
		cmd := exec.CommandContext(r.ctx, r.Stile, args...)
		cmd.Env = rig.Environ()
		out, err := cmd.CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s: %w: %s", cmd, err, out)
		}
	}
	url, err := os.ReadFile(filepath.Join(dir, "accounts", account+".url"))
	r.stage.secrets = &secrets{dir: dir, url: strings.TrimSpace(string(url)), password: rand.Text()}
	return err
}

// stileWithAccount is one default node with TLS.
func (r *round) stileWithAccount() server {
	s := r.stage.secrets
	node := r.stile(1, "--tls-cert", s.ofNode("secrets/node.pem"), "--tls-key", s.ofNode("secrets/node.key"),
		"--accounts-file", s.ofNode("accounts.yaml"), rig.OpenAdmin)
	node.url = func(addr string) string { return strings.Replace(s.url, "@"+securedHost, "@"+addr, 1) }
	return node
}

// valkeyWithUser is one Valkey on disk with TLS, and with a user that may use only the keys of the account.
func (r *round) valkeyWithUser() server {
	s := r.stage.secrets
	node := onDisk(r.Valkey, 1)
	node.args = func(c *rig.Cluster, n *rig.Node) []string {
		_, port, _ := net.SplitHostPort(n.Listen)
		return slices.Concat(appendFsyncAlways(c, n), []string{
			"--port", "0", "--tls-port", port, "--tls-auth-clients", "no",
			"--tls-cert-file", s.ofNode("secrets/node.pem"), "--tls-key-file", s.ofNode("secrets/node.key"),
			"--user", account, "on", ">" + s.password, "~speed/*", "+@all",
		})
	}
	node.ready = func(ctx context.Context, c *rig.Cluster) bool { return listens(ctx, c.Node(1).Listen) }
	node.url = func(addr string) string { return "rediss://" + account + ":" + s.password + "@" + addr }
	return node
}

func listens(ctx context.Context, addr string) bool {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	return err == nil && c.Close() == nil
}
