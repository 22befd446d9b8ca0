package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/need"
)

// notingJob notes each signal, and exits with 0 a moment after the first one.
const notingJob = `for s in HUP INT QUIT TERM; do trap "echo $s >>$0.signals; left=10" $s; done
echo $PPID >$0.parent; echo $$ >$0.pid
left=1000; while [ $((left -= 1)) -gt 0 ]; do sleep 0.03 & wait; done 2>/dev/null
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

// The job and a pager both use the terminal, and neither is stopped for it.
func TestAPipelineSharesTheTerminal(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	s := startShell(t, n.env())
	s.send(`$STILE lock k -- sh -c 'read a; echo $a; exec yes' | (read a; echo "job: $a"; read b </dev/tty; echo "pager: $b")` + "\n")
	s.send("first\n")
	s.expect("job: first")
	s.send("second\n")
	s.expect("pager: second")
	s.expect("ready> ")
	if strings.Contains(s.all(), "Stopped") {
		t.Errorf("the pipeline was stopped\n%s", s.all())
	}
}

// In the caller's process group the whole job is ended, and nothing else.
func TestTheCallersProcessesStay(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	type test struct {
		flags  string
		signal syscall.Signal // for stile
		after  time.Duration
	}
	atOnce(t, map[string]test{
		"max-hold": {flags: "--max-hold 3s"},
		"killed":   {signal: syscall.SIGKILL, after: 2 * time.Second}, // the watchdog looks for orphans once a second
		"stopped":  {signal: syscall.SIGSTOP, flags: "--lease 3s"},
	}, func(t *testing.T, name string, c test) {
		child, childFile := jobScript(t, "trap '' TERM")
		orphan, orphanFile := jobScript(t, "trap '' TERM")
		other, otherFile := jobScript(t, "")
		script := filepath.Join(t.TempDir(), "script")
		text := fmt.Sprintf(`sh %[1]s &
			$STILE lock %[2]s --grace 500ms %[3]s -c '(env -i sh %[4]s &); sh %[5]s; :' &
			echo $! >$0.stile
			until [ -s %[5]s.pid ]; do sleep 0.01; done
			sh %[1]s &
			exec sh %[1]s`, other, name, c.flags, orphan, child)
		noError(t, os.WriteFile(script, []byte(text), 0o600))
		s := startShell(t, n.env())
		s.send("sh " + script + "\n")
		job := []int{awaitJob(t, childFile), awaitJob(t, orphanFile)}
		others := pids(t, otherFile, 3)
		holder := awaitJob(t, script+".stile")
		time.Sleep(c.after)
		signalTo(t, holder, c.signal)
		run(t, n.env(), "acquire", name, "--wait", "15s").want(t, 0)
		for _, pid := range job {
			if alive(pid) {
				t.Errorf("%d of the job %v runs beside the next holder\n%s", pid, job, s.all())
			}
		}
		for _, pid := range others {
			if !alive(pid) {
				t.Errorf("%d of the caller's %v was ended\n%s", pid, others, s.all())
			}
		}
	})
}

// `kill -9 %1` ends stile and the job's wrappers together, so what ran under a wrapper looks like a daemon.
func TestTheCallersGroupIsKilled(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	script, pidFile := jobScript(t, "")
	s := startShell(t, n.env())
	s.send(fmt.Sprintf("$STILE lock k -c 'setsid --wait sh %s; :' &\n", script))
	job := awaitJob(t, pidFile)
	time.Sleep(2 * time.Second) // the watchdog looks for sessions once a second
	s.send("kill -9 %1\n")
	within(t, 10*time.Second, "the job has ended", func() bool { return !alive(job) })
}

// A shell in the job takes the terminal. The calling script gets it back when that shell has been ended.
func TestTheCallerGetsTheTerminalBack(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	job, pidFile := jobScript(t, "")
	script := filepath.Join(t.TempDir(), "script")
	text := fmt.Sprintf(`$STILE lock k -- bash -c 'echo $PPID >$0.stile; set -m; sh $0; :' %s
		echo "ended with $?"; read -r answer; echo "read $answer"`, job)
	noError(t, os.WriteFile(script, []byte(text), 0o600))
	s := startShell(t, n.env())
	s.send("sh " + script + "\n")
	awaitJob(t, pidFile)
	signalTo(t, pids(t, job+".stile", 1)[0], syscall.SIGTERM)
	s.expect("ended with 143")
	s.send("true\n")
	s.expect("read true")
}

// stile adopts the orphans of a child that it has inherited, too. It ends only those of the job.
func TestAnInheritedChildHidesNoOrphan(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	orphan, orphanFile := jobScript(t, "")
	other, otherFile := jobScript(t, "")
	script := filepath.Join(t.TempDir(), "script")
	text := fmt.Sprintf(`(until [ -s %[1]s.pid ]; do sleep 0.01; done; sh %[2]s &) &
		exec $STILE lock k -c '(env -i sh %[1]s &); read -r line'`, orphan, other)
	noError(t, os.WriteFile(script, []byte(text), 0o600))
	s := startShell(t, n.env())
	s.send("sh " + script + "\n")
	ofJob, ofCaller := awaitJob(t, orphanFile), awaitJob(t, otherFile)
	s.send("\n")
	s.expect("ready> ")
	if alive(ofJob) || !alive(ofCaller) {
		t.Errorf("the job's orphan runs: %v, the caller's: %v\n%s", alive(ofJob), alive(ofCaller), s.all())
	}
}

// Under ssh -t, stile leads the session, so the group in the foreground gets SIGHUP when it exits.
func TestALeftoverOutlivesTheSession(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	script, pidFile := jobScript(t, "")
	s := startShell(t, n.env())
	s.send(fmt.Sprintf("exec $STILE lock k --leftover leave -c 'sh %s & read -r line'\n", script))
	leftover := awaitJob(t, pidFile)
	s.send("\n")
	within(t, 10*time.Second, "stile has exited", func() bool { return !alive(s.cmd.Process.Pid) })
	time.Sleep(300 * time.Millisecond) // for a signal that must not come
	if !alive(leftover) {
		t.Errorf("the leftover was ended\n%s", s.all())
	}
}
