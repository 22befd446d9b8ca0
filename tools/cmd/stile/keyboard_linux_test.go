package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stile-lock/stile/conformance/need"
)

// notingJob notes each signal, and exits with 0 a moment after the first one.
const notingJob = `left=1000; for s in HUP INT QUIT TERM; do trap "echo $s >>$0.signals; left=10" $s; done
echo $PPID >$0.parent; echo $$ >$0.pid
while [ $((left -= 1)) -gt 0 ]; do sleep 0.03 & wait; done 2>/dev/null
`

// atOnce runs subtests that mostly wait, more of them than go test would allow.
func atOnce[Case any](t *testing.T, cases map[string]Case, try func(t *testing.T, name string, c Case)) {
	t.Helper()
	var all sync.WaitGroup
	for name, c := range cases {
		all.Go(func() { t.Run(name, func(t *testing.T) { try(t, name, c) }) })
	}
	all.Wait()
}

// withoutProcessTable starts a command line for which stile can't use /proc, as on the BSDs.
const withoutProcessTable = "unshare --pid --fork perl -e 'setpgrp; $SIG{TTOU}=q(IGNORE); use POSIX; tcsetpgrp(0,$$); $SIG{TTOU}=q(DEFAULT); exit(system(@ARGV) & 127)' "

// On a terminal the job gets each signal once, and Ctrl+C stops the calling script even if the job handles it.
func TestSignalsOnATerminal(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	type test struct {
		caller, line string
		keys         string // or else a signal for the parent of the job
		signal       syscall.Signal
		want         string
		goesOn       bool
	}
	const lock, job = "$STILE lock $0 -- ", "sh $0.job"
	// This job reads Ctrl+C as a byte and then dies of SIGINT, as sudo does.
	const rawJob = `sh -c 'stty raw; echo $PPID >$0.parent; echo $$ >$0.pid; head -c1; stty sane; echo INT >$0.signals; kill -INT $$' $0.job`
	atOnce(t, map[string]test{
		"bash":           {caller: "bash", line: lock + job, keys: "\x03", want: "INT"},
		"sh":             {caller: "sh", line: lock + job, keys: "\x03", want: "INT"},
		"once":           {caller: "bash", line: "$STILE once $0 --every 1h -- " + job, keys: "\x03", want: "INT"},
		"lead":           {caller: "bash", line: "$STILE lead $0 -- " + job, keys: "\x03", want: "INT"},
		"nested":         {caller: "bash", line: lock + "$STILE lock $0/inner -- " + job, keys: "\x03", want: "INT"},
		"new-session":    {caller: "bash", line: lock + "setsid " + job, keys: "\x03", want: "INT"},
		"raw-terminal":   {caller: "bash", line: lock + rawJob, keys: "\x03", want: "INT"},
		"no-table":       {caller: withoutProcessTable + "bash", line: lock + job, keys: "\x03", want: "INT"},
		"quit":           {caller: "bash", line: lock + job, keys: "\x1c", want: "QUIT", goesOn: true},
		"to-stile-alone": {caller: "bash", line: lock + job, signal: syscall.SIGINT, want: "INT", goesOn: true},
		"to-the-group":   {caller: "bash", line: "trap : TERM; " + lock + job, signal: -syscall.SIGTERM, want: "TERM", goesOn: true},
	}, func(t *testing.T, name string, c test) {
		if name == "no-table" {
			need.InPath(t, "perl")
			if exec.Command("unshare", "--pid", "--fork", "true").Run() != nil {
				t.Skip("NOT TESTED: a system without a process table. That needs a PID namespace")
			}
		}
		script := filepath.Join(t.TempDir(), "script")
		noError(t, os.WriteFile(script, []byte(c.line+"\necho went on with $?\n"), 0o600))
		noError(t, os.WriteFile(script+".job", []byte(notingJob), 0o600))
		s := startShell(t, n.env())
		s.send(c.caller + " " + script + "\n")
		pids(t, script+".job.pid", 1)
		parent := pids(t, script+".job.parent", 1)[0]
		switch {
		case c.signal > 0:
			signalTo(t, parent, c.signal)
		case c.signal < 0:
			group, err := syscall.Getpgid(parent)
			noError(t, err)
			signalTo(t, -group, -c.signal)
		default:
			s.send(c.keys)
		}
		s.expect("ready> ")
		// The key is free when the job has ended, and an interrupted run of once leaves no record.
		run(t, n.env(), "acquire", script, "--wait", "15s").want(t, 0)
		signals, _ := os.ReadFile(script + ".job.signals") // it is missing if there were none
		if string(signals) != c.want+"\n" {
			t.Errorf("the job has got %q, want one %s\n%s", signals, c.want, s.all())
		}
		if strings.Contains(s.all(), "went on") != c.goesOn || strings.Contains(s.all(), "went on with 0") != c.goesOn {
			t.Errorf("want the script to go on: %v\n%s", c.goesOn, s.all())
		}
	})
}
