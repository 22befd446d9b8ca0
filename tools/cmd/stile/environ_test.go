//go:build unix

package main

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/cli"
)

// Mistyped variables are refused, but not those of other programs.
func TestEnvironment(t *testing.T) {
	addrs := []string{"STILE_ADMIN_ADDRS=127.0.0.1:1"} // where nobody is
	for _, test := range []struct{ set, say string }{
		{"STILE_ADRS=x", "STILE_ADRS, but there is no such setting: did you mean STILE_ADDRS?"},
		{"STILE_ADMIN_ADDR=x", "did you mean STILE_ADMIN_ADDRS?"},
		{"STILE_SECRET=hunter2", "STILE_SECRET, but there is no such setting"},
		{"STILE_TLS_AC=x", "STILE_TLS_AC, but there is no such setting"},
		{"STILE_=", "STILE_, but"},
		{"STILE_WAIT=4s", "STILE_WAIT, but there is no variable for --wait: unset it, and give the flag"},
		{"STILE_NO_WAIT=1", "no variable for --no-wait"},
	} {
		for _, args := range [][]string{{"status"}, {"lock", "k", "true"}} {
			r := run(t, append(addrs, test.set), args...)
			if r.want(t, 125, test.say); strings.Contains(r.stderr, "hunter2") {
				t.Errorf("%s", r.stderr)
			}
		}
		run(t, []string{test.set}, "man").want(t, 0, ".TH")
		run(t, []string{test.set}, "completion", "bash").want(t, 0, "_stile")
		run(t, []string{test.set}, "--version").want(t, 0, "stile")
	}
	// What a newer stiled may have.
	for _, name := range []string{"STILE_SNAPSHOT_INTERVAL", "STILE_TLS_CRL"} {
		run(t, append(addrs, name+"=x"), "status").want(t, 122, "warning: "+name+" is ignored", "127.0.0.1:1")
	}
	// What others set for their purposes.
	for _, set := range []string{
		"STILE_KEY=k", "STILE_TOKEN=7", "STILE_SERVICE_HOST=10.0.0.1", "STILE_PORT_5625_TCP_ADDR=10.0.0.1", "STILE_ADMIN_SERVICE_PORT_HTTP=5626",
		"STILED_X=1", "MY_STILE_X=1", "stile_x=1",
	} {
		run(t, append(addrs, set), "status").want(t, 122, "127.0.0.1:1")
	}

	// Without a value, as "$CA" is where CA is not set: a secret must not be sent in clear
	// text because of that.
	for _, name := range []string{"secret-file", "admin-secret-file", "tls-ca", "tls-cert", "tls-key", "name"} {
		env := "STILE_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
		for _, blank := range []string{"", " "} {
			run(t, append(addrs, env+"="+blank), "status").want(t, 125, "--"+name+" or "+env+" is given without a value")
			run(t, addrs, "status", "--"+name+"="+blank).want(t, 125, "--"+name+" or "+env+" is given without a value")
		}
	}

	// All of stiled's, as it names them itself, and nothing else.
	cmd := exec.Command(stiled, "--help")
	cmd.Env = cleanEnv()
	help, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	theirs := regexp.MustCompile(`\$(STILE_[A-Z_]+)`).FindAllStringSubmatch(string(help), -1)
	var names []string
	for _, m := range theirs {
		names = append(names, m[1])
		if !slices.Contains(cli.OfServers, m[1]) {
			t.Errorf("%s of stiled would cause a warning: add it to OfServers", m[1])
		}
	}
	for _, name := range cli.OfServers {
		if !slices.Contains(names, name) {
			t.Errorf("stiled knows no %s: take it out of OfServers", name)
		}
	}
	if len(names) < 30 {
		t.Errorf("only %d names in\n%s", len(names), help)
	}
	run(t, append(addrs, "STILE_LISTEN=0.0.0.0:1", "STILE_MAX_LEASE=1h"), "status").want(t, 122, "127.0.0.1:1")
}

func TestRunsInFIPSOnlyMode(t *testing.T) {
	t.Parallel()
	env := append(startNode(t).env(), "GODEBUG=fips140=only")
	run(t, env, "lock", "k", "--", "echo", "it has run").want(t, 0, "it has run")
}

func TestMisspeltAddressesDoNotLeadToTheLocalNode(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for _, name := range []string{"STILE_ADDRESS", "STILE_ADDRESSES", "STILE_addrs", "STILE_ADDRS_LIST"} {
		env := []string{name + "=" + n.addr}
		run(t, env, "holder", "k").want(t, 125, name+", but the addresses belong in STILE_ADDRS")
		run(t, env, "lock", "k", "--addrs", n.addr, "true").want(t, 0)
		run(t, append(env, n.env()...), "lock", "k", "true").want(t, 0)
	}
}
