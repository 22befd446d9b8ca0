//go:build linux

package main

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// An account changes its secret in a cluster, while clients are connected to the active node and to a standby.
func TestQuotasAndOldSecrets(t *testing.T) {
	t.Parallel()
	billing, search, admin := secretFile(t, "billing-one"), secretFile(t, "search-one"), secretFile(t, "of-the-admin")
	c := startCluster(t, "--admin-secret-file", admin, "--failure-timeout=5s", "--accounts-file", secretFile(t, fmt.Sprintf(
		"billing: {secret-file: %q, keys: b/, max-held: 5, max-connections: 9, max-lease: 1h}\nsearch: {secret-file: %q, keys: s/}", billing, search)))
	as := func(secret string) []string { return append(c.env(), "STILE_SECRET_FILE="+secret) }
	connect := func(n *node, name, secret string) (ask func(line string) string) {
		nc, err := net.Dial("tcp", n.addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = nc.Close() })
		_ = nc.SetDeadline(time.Now().Add(time.Minute))
		in := bufio.NewReader(nc)
		ask = func(line string) string {
			_, _ = fmt.Fprintln(nc, line)
			answer, _ := in.ReadString('\n')
			return answer
		}
		ask("H 1 " + name + " " + secret)
		return ask
	}
	change := func(secrets string, listed int) {
		t.Helper()
		err := os.WriteFile(billing, []byte(secrets), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range c.nodes {
			signalTo(t, n.cmd.Process.Pid, syscall.SIGHUP)
		}
		within(t, 30*time.Second, "the nodes reload", func() bool { return strings.Count(run(t, c.env(), "old-secrets").stdout, "second line") == listed })
	}
	holder, other := connect(c.nodes[0], "holder", "billing-one"), connect(c.nodes[0], "other", "search-one")
	onStandby := connect(c.nodes[1], "idle", "billing-one")
	connect(c.nodes[2], "idle", "billing-one")
	connect(c.nodes[2], "unnamed", "wrong")
	run(t, as(billing), "acquire", "b/k", "--lease", "10m").want(t, 0)

	own := regexp.MustCompile(`^ACCOUNT +HELD +MAX-HELD +WAITING +MAX-WAITING +CONNECTIONS +MAX-CONNECTIONS +MAX-LEASE\nbilling +1 +5 +0 +- +1 +9 +1h0m\n$`)
	within(t, 30*time.Second, "billing sees its own quotas", func() bool { return own.MatchString(run(t, as(billing), "accounts").stdout) })
	run(t, as(billing), "accounts", "search").want(t, 125, "shows no other account")
	run(t, as(admin), "accounts", "--json").want(t, 0, `"max_held": 5`, `"name": "search"`)
	run(t, as(admin), "old-secrets").want(t, 0, "No connection uses an old secret of an account.", "client secret are not checked")

	change("billing-two\nbilling-one\n", 3)
	current := connect(c.nodes[0], "current", "billing-two")
	run(t, as(search), "old-secrets").want(t, 0, "No connection")
	run(t, c.nodes[0].env(), "old-secrets").want(t, 1, "holder", c.nodes[1].addr+" was not asked")
	run(t, as(billing), "old-secrets", "billing", "--close").want(t, 125, "admin secret")
	run(t, as(admin), "old-secrets", "--close").want(t, 125, "needs an account")
	run(t, as(admin), "old-secrets", "biling", "--close").want(t, 125, "no account with that name")
	r := run(t, as(admin), "old-secrets", "billing", "--close")
	r.want(t, 0, "holder", "Connections closed: 3.")
	if strings.Contains(r.stdout, "billing-") || strings.Contains(r.stdout, "current") {
		t.Error(r.stdout)
	}
	run(t, as(admin), "old-secrets", "billing", "--close").want(t, 0, "No connection")
	if got := holder("P 1") + onStandby("P 2") + current("P 3") + other("P 4"); got != "P 3\nP 4\n" {
		t.Errorf("the connections that are open answer %q", got)
	}
	missed := connect(c.nodes[0], "missed", "billing-one")
	run(t, as(admin), "old-secrets").want(t, 0, "missed")
	change("billing-two\n", 0)
	if got := missed("P 5") + current("P 6"); got != "P 6\n" {
		t.Errorf("after the removal, the connections that are open answer %q", got)
	}
	run(t, as(billing), "keys").want(t, 0, "b/k")
	c.nodes[2].kill()
	run(t, as(admin), "old-secrets", "--json").want(t, 1, `"total": 0`, c.nodes[2].admin)
}
