package main

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestHolderIsNamed(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	token := run(t, n.env(), "acquire", "k", "--lease", "1h", "--name", "backup@db1:417").stdout
	const text = "held by backup@db1:417 for "
	within(t, 30*time.Second, "a timeout names the holder", func() bool { // a late answer names nobody
		r := run(t, n.env(), "lock", "k", "--no-wait", "true")
		return r.status == 121 && strings.Contains(r.stderr, text)
	})
	run(t, n.env(), "holder", "k", "--json").want(t, 0, `"by": "backup@db1:417"`, `"held_for_s": `)
	if r := run(t, n.env(), "holder", "k"); r.stdout != token || r.stderr != "" {
		t.Errorf("a script gets more than the token: %+v", r)
	}
	quiet := []*process{begin(t, n.env(), "lock", "k", "true"), begin(t, n.env(), "lead", "k", "true")}
	s := startShell(t, n.env())
	s.send("$STILE holder k; $STILE lock k true\n")
	s.expect(`"k" is ` + text)
	within(t, time.Minute, "the terminal shows the holder", func() bool { return strings.Contains(s.all(), `still waiting for "k": `+text) })
	s.send("\x03")
	s.expect("ready> ")
	for _, p := range quiet {
		if strings.Contains(p.stderr(), "waiting") {
			t.Errorf("%v: %s", p.cmd.Args[1:], p.stderr())
		}
	}
}

func TestSoftBreak(t *testing.T) {
	for _, command := range []string{"lock k", "lead k", "once k --every 1h"} {
		secret := secretFile(t, "sesame")
		env := append(startNode(t, "--admin-secret-file", secret).env(), "STILE_ADMIN_SECRET_FILE="+secret)
		script, pidFile := jobScript(t, "trap '' TERM; echo $STILE_TOKEN")
		p := begin(t, env, append(strings.Fields(command), "--lease", "1h", "--grace", "300ms", "--", "sh", script)...)
		job := awaitJob(t, pidFile)
		soft := []string{"break", "k", "--soft", "--yes", "--token", tokenOfJob(t, p)}
		run(t, env, soft...).want(t, 0, "k is breaking")
		run(t, env, append(soft, "--json")...).want(t, 0, `"soft": true`, `"ends_in_ms": 3`)
		run(t, env, "keys").want(t, 0, ", breaking")
		next := begin(t, env, "acquire", "k")
		within(t, 30*time.Second, "the next one waits", func() bool { return strings.Contains(run(t, env, "keys").stdout, "waiting") })
		signalTo(t, p.cmd.Process.Pid, syscall.SIGCONT) // makes stile renew at once
		next.end(t, 30*time.Second).result().want(t, 0)
		if alive(job) {
			t.Errorf("%s: the key was passed on while the job runs", command)
		}
		within(t, 30*time.Second, "stile tells of the grace", func() bool { return strings.Contains(p.stderr(), "SIGKILL in 300ms") })
		run(t, env, soft...).want(t, 123, "another token")
	}
}

// The limit is shorter than the default grace.
func TestMaxHoldOfAnAccount(t *testing.T) {
	t.Parallel()
	secret := secretFile(t, "of-billing")
	n := startNode(t, "--accounts-file", secretFile(t, fmt.Sprintf("billing: {secret-file: '%s', keys: b/, max-hold: 8s}", secret)))
	env := append(n.env(), "STILE_SECRET_FILE="+secret)
	run(t, env, "accounts").want(t, 0, "MAX-HOLD", "8s")
	run(t, env, "lock", "b/k", "--", "sleep", "60").want(t, 123, "sending SIGTERM")
	run(t, env, "holder", "b/k").want(t, 123)
}
