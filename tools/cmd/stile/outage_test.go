//go:build unix

package main

import (
	"strings"
	"testing"
	"time"
)

// Without a terminal, stile says that it has no server. --no-wait waits for the node, and not for the key.
func TestCommandsRideOutAnOutage(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.kill()
	all := []*process{
		begin(t, n.env(), "lock", "a", "--", "echo", "ran"),
		begin(t, n.env(), "lock", "b", "--no-wait", "--", "echo", "ran"),
		begin(t, n.env(), "once", "c", "--every", "1h", "--", "echo", "ran"),
	}
	quiet := begin(t, n.env(), "lock", "d", "--no-wait", "--quiet", "--", "echo", "ran")
	for _, p := range all {
		within(t, 20*time.Second, "stile says that it has no server", func() bool { return strings.Contains(p.stderr(), "no server answers") })
	}
	n.start(t, t.TempDir())
	for _, p := range all {
		p.end(t, 20*time.Second).result().want(t, 0, "ran\n", n.addr, "--retry-for 30s")
	}
	quiet.end(t, 20*time.Second).result().want(t, 0, "ran\n")
	if quiet.stderr() != "" {
		t.Errorf("--quiet has said: %s", quiet.stderr())
	}
}

// Without --retry-for, these commands give up before the node is back.
func TestAGivenRetryForCountsInEveryCommand(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.kill()
	patient := map[*process]int{}
	for command, status := range map[string]int{"acquire a --no-wait": 0, "holder b": 123, "keep b --lease 30s --token 7": 123, "release b --token 7": 123} {
		patient[begin(t, n.env(), append(strings.Fields(command), "--retry-for", "1m")...)] = status
	}
	impatient := map[*process]string{}
	for command, says := range map[string]string{
		"release b --token 7":                         "within 5 seconds",
		"release b --token 7 --retry-for 1s":          "within 5 seconds",
		"release b --token 7 --retry-for 6s":          "within --retry-for 6s",
		"keep b --lease 30s --token 7 --retry-for 6s": "within --retry-for 6s",
	} {
		impatient[begin(t, n.env(), strings.Fields(command)...)] = says
	}
	run(t, n.env(), "acquire", "a", "--no-wait").want(t, 122)
	for p, says := range impatient {
		p.end(t, 30*time.Second).result().want(t, 122, says, n.addr)
	}
	n.start(t, t.TempDir())
	for p, status := range patient {
		p.end(t, 30*time.Second).result().want(t, status)
	}
}

func TestRefusedSecretIsNoOutage(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--secret-file", secretFile(t, "operators"))
	wrong := secretFile(t, "guess")
	for say, args := range map[string][]string{
		"secret refused":                 {"status", "--secret-file", wrong},
		"the secret is missing or wrong": {"lock", "k", "--no-wait", "--", "true"},
	} {
		r := run(t, n.env(), args...)
		r.want(t, 125, say)
		said := r.stdout + r.stderr
		if strings.Contains(said, "unreachable") || strings.Contains(said, "no connection") {
			t.Errorf("%v: %s", args, said)
		}
	}
}

func TestHelpListsTheCommandsFirst(t *testing.T) {
	help := run(t, nil, "--help").stdout
	commands := strings.Index(help, "\nCommands:")
	if commands < 0 || commands > strings.Index(help, "\nFlags:") {
		t.Error(help)
	}
}
