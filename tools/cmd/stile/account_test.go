//go:build unix

package main

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

// asAccount starts a node with one account, whose stile lock holds b/k. change replaces its rules.
func asAccount(t *testing.T, rules string) (env []string, holder *process, change func(rules string)) {
	t.Helper()
	secret, file := secretFile(t, "of-billing"), secretFile(t, "")
	write := func(rules string) {
		if err := os.WriteFile(file, []byte("billing: {secret-file: '"+secret+"', "+rules+"}"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(rules)
	n := startNode(t, "--accounts-file", file)
	env = append(n.env(), "STILE_SECRET_FILE="+secret)
	holder = begin(t, env, "lock", "b/k", "--lease", "6s", "--grace", "1s", "--", "sh", "-c", "echo runs; exec sleep 60")
	within(t, 20*time.Second, "the command runs", func() bool { return holder.stdout() != "" })
	return env, holder, func(rules string) {
		write(rules)
		signalTo(t, n.cmd.Process.Pid, syscall.SIGHUP)
	}
}

func TestAccountAtMaxConnections(t *testing.T) {
	t.Parallel()
	env, _, _ := asAccount(t, "keys: b/, max-connections: 1")
	r := run(t, env, "lock", "b/other", "--wait", "2s", "--", "true")
	if r.want(t, 122, "billing", "at a limit of connections"); strings.Contains(r.stderr, "Is a node running") {
		t.Error(r.stderr)
	}
	r = run(t, env, "acquire", "b/other", "--retry-for", "0s")
	r.want(t, 122, "at a limit of connections")
	if strings.Contains(r.stderr, "may have happened") {
		t.Error(r.stderr)
	}
}

func TestLockSaysThatItsRenewalIsForbidden(t *testing.T) {
	t.Parallel()
	_, holder, change := asAccount(t, "keys: b/")
	change("keys: other/")
	holder.end(t, 30*time.Second).result().want(t, 123, "could not be renewed", "refused: server answered forbidden")
}
