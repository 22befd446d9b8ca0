//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Two nodes without peers stand for nodes that remember different grants.
func TestHistory(t *testing.T) {
	t.Parallel()
	a, b := startNode(t), startNode(t)
	both := []string{"STILE_ADMIN_ADDRS=" + a.admin + "," + b.admin + ",http://" + a.admin}
	run(t, both, "history").want(t, 0, "no lock that has ended since 2", "stile keys")
	run(t, a.env(), "lock", "job", "--name", "ann", "--value", "\x1b[2J\xff", "true").want(t, 0)
	run(t, b.env(), "lock", "job\xff", "--name", "bob", "true").want(t, 0)
	run(t, b.env(), "lock", "other", "true").want(t, 0)

	r := run(t, both, "history", "job")
	table := regexp.MustCompile(`^KEY +TOKEN +HOLDER +ENDED AT +WAITED +HELD FOR +HOW +VALUE\n` +
		`"job\\xff" +\d+ +bob .* released +-\njob +\d+ +ann +\d{4}-\d\d-\d\d [\d:]{8} +\S+s +\S+s +released +"\\x1b\[2J\\xff"\n$`)
	if r.want(t, 0); !table.MatchString(r.stdout) || r.stderr != "" {
		t.Errorf("%s%s", r.stdout, r.stderr)
	}
	if r := run(t, both, "history", "job", "--exact"); !strings.Contains(r.stdout, "ann") || strings.Contains(r.stdout, "bob") {
		t.Errorf("--exact: %s", r.stdout)
	}
	run(t, both, "history", "--limit", "1").want(t, 0, "other", "older grants")
	run(t, both, "history", "job\xff", "--json").want(t, 0, `"key_hex": "6a6f62ff"`, `"client": "bob"`, `"more": false`, `"errors": []`)
	run(t, both, "history", "--limit", "0").want(t, 125, "1 to 10000")
	run(t, both, "history", "--exact").want(t, 125, "needs a key")
	b.kill()
	run(t, both, "history").want(t, 0, "ann", "grants may be missing", b.admin)
	run(t, b.env(), "history").want(t, 122, "no node answered")

	for _, args := range [][]string{{"man"}, {"completion", "bash"}, {"completion", "zsh"}, {"completion", "fish"}} {
		run(t, nil, args...).want(t, 0, "history", "exact")
	}
}

func TestOperatingAsAnAccount(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	root, billing := file("root", "secret-of-the-node"), file("billing", "secret-of-billing")
	n := startNode(t, "--secret-file", root, "--accounts-file", file("accounts", fmt.Sprintf("billing: {secret-file: %q, keys: [billing/]}", billing)))
	asRoot, asBilling := append(n.env(), "STILE_SECRET_FILE="+root), append(n.env(), "STILE_SECRET_FILE="+billing)
	run(t, asRoot, "lock", "payroll/ended", "true").want(t, 0)
	foreign := strings.TrimSpace(run(t, asRoot, "acquire", "payroll/held", "--lease", "10m").stdout)
	if r := run(t, asRoot, "keys"); !strings.Contains(r.stdout, "payroll/held") || strings.Contains(r.stdout, "ACCOUNT") {
		t.Errorf("no grant has an account:\n%s", r.stdout)
	}
	own := strings.TrimSpace(run(t, asBilling, "acquire", "billing/run", "--lease", "10m").stdout)
	run(t, asRoot, "keys").want(t, 0, "ACCOUNT", "  billing\n", "  -\n")

	limited := func(status int, args string, in ...string) {
		t.Helper()
		r := run(t, asBilling, strings.Fields(args)...)
		if r.want(t, status, in...); strings.Contains(r.stdout, "payroll") {
			t.Errorf("%s shows another's key:\n%s", args, r.stdout)
		}
	}
	limited(0, "keys --json", `"account": "billing"`)
	limited(0, "status", "Only account billing is shown")
	limited(125, "break payroll/held --yes --token "+foreign, "can only break its own locks")
	limited(0, "break billing/run --yes --token "+own, "is broken")
	limited(0, "history", "ACCOUNT", own, "broken by billing@127.0.0.1:")
}

func TestHistoryThatIsOff(t *testing.T) {
	t.Parallel()
	on, off := startNode(t), startNode(t, "--history", "off")
	run(t, on.env(), "lock", "job", "--name", "ann", "true").want(t, 0)
	run(t, off.env(), "lock", "job", "true").want(t, 0)
	run(t, off.env(), "history").want(t, 125, off.admin, "history-off", "turned off")
	both := []string{"STILE_ADMIN_ADDRS=" + on.admin + "," + off.admin}
	run(t, both, "history").want(t, 0, "ann", "grants may be missing", "turned off")
}
