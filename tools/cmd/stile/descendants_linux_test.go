package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// jobScript writes a script that notes its pid, and then sleeps.
func jobScript(t *testing.T, first string) (script, pidFile string) {
	t.Helper()
	script = filepath.Join(t.TempDir(), "job")
	pidFile = script + ".pid"
	text := fmt.Sprintf("%s\necho $$ >>%s\nexec sleep 60 >/dev/null 2>&1\n", first, pidFile)
	err := os.WriteFile(script, []byte(text), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	return script, pidFile
}

// awaitJob returns the pid of a jobScript, which ends with the test.
func awaitJob(t *testing.T, pidFile string) int {
	t.Helper()
	pid := pids(t, pidFile, 1)[0]
	handle, err := os.FindProcess(pid) // a handle can't reach a process that reuses the pid
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = handle.Kill() })
	return pid
}

// A descendant in another process group has ended before the next holder begins.
func TestJobInAnotherGroup(t *testing.T) {
	n := startNode(t)
	const (
		underTimeout = "timeout 1h sh %s; echo done"
		deaf         = "trap '' TERM"
	)
	send := func(s syscall.Signal) func(*testing.T, *process, string) {
		return func(t *testing.T, p *process, _ string) { signalTo(t, p.cmd.Process.Pid, s) }
	}
	killLater := func(t *testing.T, p *process, key string) {
		time.Sleep(3 * time.Second) // the watchdog looks for orphans once a second
		send(syscall.SIGKILL)(t, p, key)
	}
	takeAway := func(t *testing.T, _ *process, key string) {
		var holder struct{ Token uint64 }
		run(t, n.env(), "holder", key, "--json").json(t, &holder)
		run(t, n.env(), "release", key, "--token", strconv.FormatUint(holder.Token, 10)).want(t, 0)
	}
	for key, test := range map[string]struct {
		command, line, first string
		end                  func(*testing.T, *process, string)
	}{
		"signal":          {"lock", underTimeout, "", send(syscall.SIGTERM)},
		"handled-signal":  {"lock", "trap : TERM; " + underTimeout, "", send(syscall.SIGTERM)},
		"lead":            {"lead", underTimeout, "", send(syscall.SIGTERM)},
		"needs-sigkill":   {"lock", underTimeout, deaf, send(syscall.SIGTERM)},
		"stile-killed":    {"lock", underTimeout, deaf, send(syscall.SIGKILL)},
		"stile-stopped":   {"lock", "(env -i timeout 1h sh %s &); sleep 60", deaf, send(syscall.SIGSTOP)},
		"hidden-orphan":   {"lock", "(env -i timeout 1h sh %s &); sleep 60", deaf, killLater},
		"awaited-session": {"lock", "setsid sh %s & wait", deaf, send(syscall.SIGTERM)},
		"later-command":   {"lock", "setsid sh %s & sleep 60; wait", deaf, killLater},
		"lock-lost":       {"lock", underTimeout, "", takeAway},
		"leftover":        {"lock", "set -m; sh %s & until [ -s %[1]s.pid ]; do sleep 0.01; done", "", nil},
	} {
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			script, pidFile := jobScript(t, test.first)
			p := begin(t, n.env(), test.command, key, "--lease", "4s", "--", "bash", "-c", fmt.Sprintf(test.line, script))
			pid := awaitJob(t, pidFile)
			if test.end != nil {
				test.end(t, p, key)
			}
			if key == "lock-lost" {
				p.end(t, 20*time.Second).result().want(t, 123)
			}
			run(t, n.env(), "lock", key, "--", "true").want(t, 0)
			if alive(pid) {
				t.Errorf("the job runs beside the next holder\n%s", p.stderr())
			}
		})
	}
}

func TestLeftoverInAnotherGroupIsAwaited(t *testing.T) {
	n := startNode(t)
	file := filepath.Join(t.TempDir(), "done")
	line := fmt.Sprintf("set -m; (sleep 0.3; touch %s) >/dev/null 2>&1 &", file)
	run(t, n.env(), "lock", "k", "--leftover", "wait", "--", "bash", "-c", line).want(t, 0)
	_, err := os.Stat(file)
	if err != nil {
		t.Errorf("stile has ended before the job: %v", err)
	}
}

// Many programs take a second signal as the order to stop at once. So the outer stile leaves the
// job of an inner one to that one, as the job shows by getting nothing while the inner one is stopped.
func TestNestedJobGetsASignalOnce(t *testing.T) {
	n := startNode(t)
	dir := t.TempDir()
	line := fmt.Sprintf(`cd %s; trap 'echo USR1 >>got' USR1; trap 'echo WINCH >>got' WINCH; trap exit TERM
		echo $PPID >inner; while :; do sleep 0.01; done`, dir)
	got := func() string {
		text, _ := os.ReadFile(filepath.Join(dir, "got"))
		return string(text)
	}
	outer := begin(t, n.env(), "lock", "a", "--", stile, "lock", "b", "--", "bash", "-c", line)
	inner := awaitJob(t, filepath.Join(dir, "inner"))
	signalTo(t, inner, syscall.SIGSTOP)
	within(t, 10*time.Second, "the inner stile is stopped", func() bool { return stopped(inner) })
	signalTo(t, outer.cmd.Process.Pid, syscall.SIGUSR1)
	signalTo(t, outer.cmd.Process.Pid, syscall.SIGWINCH) // it goes to all processes
	within(t, 10*time.Second, "the job gets SIGWINCH", func() bool { return strings.Contains(got(), "WINCH") })
	if strings.Contains(got(), "USR1") {
		t.Error("the outer stile has signalled the job of the inner one")
	}
	signalTo(t, inner, syscall.SIGCONT)
	within(t, 10*time.Second, "the job gets SIGUSR1", func() bool { return strings.Contains(got(), "USR1") })
	signalTo(t, outer.cmd.Process.Pid, syscall.SIGTERM)
	outer.end(t, 20*time.Second)
}

// Neither a daemon nor a child that stile has inherited from its shell belongs to the job.
func TestProcessesOutsideTheJob(t *testing.T) {
	n := startNode(t)
	daemon, daemonFile := jobScript(t, "")
	sibling, siblingFile := jobScript(t, "")
	s := startShell(t, n.env())
	line := fmt.Sprintf("setsid sh %s & until [ -s %s ]; do sleep 0.01; done", daemon, daemonFile)
	s.send(fmt.Sprintf("bash -c 'set -m; sh %s & exec $STILE lock k -c \"%s\"'; echo status $?\n", sibling, line))
	outside := []int{awaitJob(t, daemonFile), awaitJob(t, siblingFile)}
	s.expect("status 0")
	for _, pid := range outside {
		if !alive(pid) {
			t.Errorf("%d of %v was ended\n%s", pid, outside, s.all())
		}
	}
}

// The terminal signals only the command's own group.
func TestTerminalKeysReachAnotherGroup(t *testing.T) {
	n := startNode(t)
	script, pidFile := jobScript(t, "")
	s := startShell(t, n.env())
	s.send(fmt.Sprintf("$STILE lock k -- sh -c 'timeout 1h sh %s & wait'\n", script))
	pid := awaitJob(t, pidFile)
	s.send("\x1a")
	s.expect("Stopped")
	within(t, 10*time.Second, "the job is stopped", func() bool { return stopped(pid) })
	s.send("fg\n")
	within(t, 10*time.Second, "the job goes on", func() bool { return !stopped(pid) })
	s.send("\x03")
	within(t, 10*time.Second, "the lock is released", func() bool { held, _, _ := n.count(t); return held == 0 })
	if alive(pid) {
		t.Error("the job runs without the lock")
	}
}
