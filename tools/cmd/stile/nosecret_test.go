//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A node without secrets refuses a break. The command that stile advises instead works as printed.
func TestBreakWithoutASecretAdvisesARelease(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for _, test := range []struct {
		key        string
		env, flags []string
		want       string
	}{
		{"orders/42", n.env(), nil, "stile release orders/42 --token N"},
		{"it's$HOME*;é", n.env(), []string{"--soft"}, `stile release 'it'\''s$HOME*;é' --token N`},
		{"-k", nil, []string{"--admin", n.admin}, "stile release --token N --addrs " + n.addr + " -- -k"},
		{"a\xff1", n.env(), []string{"--admin-secret-file", secretFile(t, "not-needed")}, `stile release $'a\3771' --token N`},
	} {
		token := strings.TrimSpace(run(t, n.env(), "acquire", "--lease", "1h", "--", test.key).stdout)
		r := run(t, test.env, slices.Concat([]string{"break", "--yes", "--token", token}, test.flags, []string{"--", test.key})...)
		r.want(t, 125, "nothing was broken", "Make sure that the holder is dead", "Don't restart")
		if strings.Contains(r.stderr, "has no --soft") != slices.Contains(test.flags, "--soft") {
			t.Errorf("with %q: %s", test.flags, r.stderr)
		}
		line := regexp.MustCompile(`stile release .*`).FindString(r.stderr)
		if strings.Replace(line, token, "N", 1) != test.want {
			t.Fatalf("the advice is %q, want %q", line, test.want)
		}
		shell := exec.Command("bash", "-c", line)
		shell.Env = slices.Concat(cleanEnv(), test.env, []string{"PATH=" + filepath.Dir(stile) + ":" + os.Getenv("PATH")})
		out, err := shell.CombinedOutput()
		if err != nil {
			t.Errorf("%s: %v: %s", line, err, out)
		}
	}
	run(t, n.env(), "keys").want(t, 0, "No key is held.")
}

func TestBreakOnANodeWithOnlyAccounts(t *testing.T) {
	t.Parallel()
	secret := secretFile(t, "of-billing")
	n := startNode(t, "--accounts-file", secretFile(t, "billing: {secret-file: "+secret+", keys: b/}"))
	token := strings.TrimSpace(run(t, n.env(), "acquire", "b/k", "--secret-file", secret).stdout)
	run(t, n.env(), "break", "b/k", "--yes", "--token", token).want(t, 125, "the secret of the holder's account with --secret-file")
	run(t, n.env(), "break", "b/k", "--yes", "--token", token, "--secret-file", secret).want(t, 0, "b/k is broken")
}

func TestCommandsSayWhichSecretTheyLack(t *testing.T) {
	t.Parallel()
	clients, admin := "--secret-file="+secretFile(t, "clients"), "--admin-secret-file="+secretFile(t, "operators")
	const require = "--admin-require-secret" // the harness turns the default off
	toBreak := []string{"break", "k", "--token=7", "--yes"}

	env := startNode(t, require, clients, admin).env()
	for _, command := range []string{"status", "keys", "history", "accounts", "old-secrets"} {
		run(t, env, command).want(t, 125, "a secret is missing", "the node's --admin-secret-file", "STILE_ADMIN_SECRET_FILE")
	}
	run(t, env, "status", clients).want(t, 125, "the secret is that of the clients", "the node's --admin-secret-file")
	run(t, env, "status", admin).want(t, 0)
	run(t, env, "handoff").want(t, 125, "A handoff needs the admin secret")
	run(t, env, toBreak...).want(t, 125, "A break needs the admin secret")

	env = startNode(t, require, clients).env()
	run(t, env, "status").want(t, 125, "the node's --secret-file")
	run(t, env, "status", clients).want(t, 0)
	run(t, env, append(toBreak, clients)...).want(t, 125, "needs the admin secret", "stile release k --token 7 --secret-file")

	accounts := secretFile(t, "billing: {secret-file: "+secretFile(t, "of-billing")+", keys: b/}")
	run(t, startNode(t, require, "--accounts-file", accounts).env(), "status").want(t, 125, "--read-secret-file")
}
