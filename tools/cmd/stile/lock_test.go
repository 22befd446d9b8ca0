//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/need"
	"github.com/stile-lock/stile/conformance/ports"
)

func TestLockRuns(t *testing.T) {
	n := startNode(t)
	t.Run("token and key", func(t *testing.T) {
		r := run(t, n.env(), "lock", "k", "--", "sh", "-c", `echo "$STILE_KEY $STILE_TOKEN"`)
		r.want(t, 0)
		key, token, _ := strings.Cut(strings.TrimSpace(r.stdout), " ")
		if number, err := strconv.ParseUint(token, 10, 64); key != "k" || err != nil || number == 0 {
			t.Errorf("%q", r.stdout)
		}
	})
	t.Run("a lock within a lock", func(t *testing.T) {
		r := run(t, n.env(), "lock", "outer", "--", stile, "lock", "inner", "--", "sh", "-c", `echo "$STILE_KEY $STILE_TOKEN"; env | grep -c ^STILE_TOKEN=; exec "$0" lock third env`, stile)
		r.want(t, 0)
		lines := strings.Split(r.stdout, "\n")
		if !strings.HasPrefix(lines[0], "inner ") || lines[1] != "1" || !strings.Contains(r.stdout, "\nSTILE_KEY=third\n") || strings.Count(r.stdout, "STILE_KEY=") != 1 {
			t.Errorf("%q", r.stdout)
		}
	})
	t.Run("bytes that are no UTF-8", func(t *testing.T) {
		odd := "caf\xe9\xff\\,"
		r := run(t, n.env(), "lock", odd, "printf", "%s|%s", "a\xfe,b\\", odd)
		r.want(t, 0)
		if r.stdout != "a\xfe,b\\|"+odd {
			t.Errorf("%q", r.stdout)
		}
		run(t, n.env(), "lock", odd, "-c", "test \"$STILE_KEY\" = 'caf\xe9\xff\\,'").want(t, 0)
	})
	for _, test := range []struct {
		name   string
		args   []string
		status int
	}{
		{"its status", []string{"--", "sh", "-c", "exit 42"}, 42},
		{"without dashes", []string{"sh", "-c", "exit 43"}, 43},
		{"flags of the command", []string{"sh", "-c", "exit $#", "--", "--lease", "-x"}, 2},
		{"a shell line", []string{"-c", "exit 44"}, 44},
		{"128+n", []string{"-c", "kill -9 $$"}, 128 + 9},
		{"not found", []string{"--", "no-such-command"}, 127},
		{"not executable", []string{"--", "/etc/passwd"}, 126},
		{"no command", nil, 125},
		{"both", []string{"-c", "true", "--", "true"}, 125},
		{"bad flag", []string{"--typo", "--", "true"}, 125},
		{"wait and no-wait", []string{"--wait", "1s", "--no-wait", "--", "true"}, 125},
		{"too much grace", []string{"--lease", "2s", "--grace", "1.1s", "--", "true"}, 125},
	} {
		t.Run(test.name, func(t *testing.T) {
			run(t, n.env(), append([]string{"lock", "k"}, test.args...)...).want(t, test.status)
		})
	}
	t.Run("no key before the dashes", func(t *testing.T) {
		for _, args := range [][]string{
			{"lock", "--", "true"}, {"lock", "--", "touch", "started"}, {"lock", "--wait", "1s", "--", "sh", "-c", "true"}, {"lock", "-n", "--"},
		} {
			r := run(t, n.env(), args...)
			if r.want(t, 125); len(args) > 3 && !strings.Contains(r.stderr, "no KEY before --") {
				t.Errorf("%q: %s", args, r.stderr)
			}
		}
		run(t, n.env(), "lock", "--", "true").want(t, 125, "no KEY before --")
		for _, args := range [][]string{
			{"lock", "--", "-k", "--", "sh", "-c", "echo $STILE_KEY"}, {"lock", "-c", "echo $STILE_KEY", "--", "-k"},
		} {
			r := run(t, n.env(), args...)
			if r.want(t, 0); r.stdout != "-k\n" {
				t.Errorf("%q: %q", args, r.stdout)
			}
		}
		run(t, n.env(), "lock", "k", "--").want(t, 125, "no command")
	})
	t.Run("a script without #!", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "script")
		noError(t, os.WriteFile(file, []byte(`echo "$0|$1|$STILE_KEY"; exit 45`), 0o700))
		run(t, n.env(), "lock", "k", "--", file, "a b").want(t, 45, file+"|a b|k")
		noError(t, os.WriteFile(file, []byte("\x7fELF\x00\x00"), 0o700))
		run(t, n.env(), "lock", "k", "--", file).want(t, 126, "exec format error")
	})
	t.Run("bad key", func(t *testing.T) { run(t, n.env(), "lock", "?", "true").want(t, 125, "bad key") })
	if held, waiting, _ := n.count(t); held != 0 || waiting != 0 {
		t.Errorf("%d held, %d waiting at the end", held, waiting)
	}
}

// Two jobs never run at the same time, and the second runs as soon as the
// first has ended.
func TestLockExcludes(t *testing.T) {
	n := startNode(t)
	file := filepath.Join(t.TempDir(), "log")
	var all []*process
	for i := range 4 {
		all = append(all, begin(t, n.env(), "lock", "k", "-c",
			fmt.Sprintf(`echo in >>%[1]s; sleep 0.1; echo out %[2]d >>%[1]s`, file, i)))
	}
	for _, p := range all {
		p.end(t, 20*time.Second).result().want(t, 0)
	}
	b, _ := os.ReadFile(file)
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	if len(lines) != 8 {
		t.Fatalf("%q", lines)
	}
	for i, l := range lines {
		if in := l == "in"; in != (i%2 == 0) {
			t.Errorf("two at a time: %q", lines)
			break
		}
	}
}

func TestLockNotObtained(t *testing.T) {
	n := startNode(t)
	held := strings.TrimSpace(run(t, n.env(), "acquire", "k", "--lease", "1m").stdout)
	started := filepath.Join(t.TempDir(), "started")
	for _, test := range []struct {
		args     []string
		status   int
		from, to time.Duration
	}{
		{[]string{"--no-wait"}, 121, 0, 5 * time.Second},
		{[]string{"-n", "-E", "7"}, 7, 0, 5 * time.Second},
		{[]string{"--wait", "300ms"}, 121, 300 * time.Millisecond, 5 * time.Second},
	} {
		r := run(t, n.env(), append(append([]string{"lock", "k"}, test.args...), "--", "touch", started)...)
		r.want(t, test.status, "was not acquired")
		if r.took < test.from || r.took > test.to {
			t.Errorf("%v took %v", test.args, r.took)
		}
	}
	if _, err := os.Stat(started); err == nil {
		t.Error("the command was started without the lock")
	}
	run(t, n.env(), "release", "k", "--token", held).want(t, 0)
}

func TestLockWithoutServer(t *testing.T) {
	t.Parallel()
	addr, err := ports.Addr("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	defer ports.Free(addr)
	started := filepath.Join(t.TempDir(), "started")
	env := []string{"STILE_ADDRS=" + addr}
	run(t, env, "lock", "k", "--retry-for", "100ms", "--", "touch", started).want(t, 122, addr, "--addrs")
	run(t, env, "lock", "k", "--retry-for", "100ms", "--no-server-exit-code", "9", "--", "touch", started).want(t, 9)
	run(t, env, "lock", "k", "--wait", "200ms", "--", "touch", started).want(t, 122)
	run(t, env, "lock", "k", "--no-wait", "--retry-for", "100ms", "--", "touch", started).want(t, 122)
	run(t, env, "acquire", "k", "--retry-for", "100ms").want(t, 122)
	// The wait ends first, in a pause between two tries or in one.
	run(t, env, "lock", "k", "--wait", "1s", "--retry-for", "1m", "--", "touch", started).want(t, 122, addr, "--addrs")
	silent := startNode(t)
	silent.stop(t)
	run(t, silent.env(), "lock", "k", "--wait", "300ms", "--", "touch", started).want(t, 122, silent.addr)
	r := run(t, silent.env(), "lock", "k", "--no-wait", "--retry-for", "100ms", "--", "touch", started)
	r.want(t, 122, silent.addr)
	if strings.Contains(r.stderr, "end of the wait") || strings.Contains(r.stderr, "limit on waiting") {
		t.Errorf("nobody asked to wait: %s", r.stderr)
	}
	if _, err := os.Stat(started); err == nil {
		t.Error("the command was started without a server")
	}
}

// A signal ends the wait: the command doesn't start, and its request leaves the
// queue.
func TestInterruptedWait(t *testing.T) {
	n := startNode(t)
	token := strings.TrimSpace(run(t, n.env(), "acquire", "k", "--lease", "1m").stdout)
	started := filepath.Join(t.TempDir(), "started")
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		p := begin(t, n.env(), "lock", "k", "--", "touch", started)
		within(t, 10*time.Second, "it waits", func() bool { _, w, _ := n.count(t); return w == 1 })
		signalTo(t, p.cmd.Process.Pid, s)
		r := p.end(t, 5*time.Second).result()
		want := 128 + int(s)
		if s == syscall.SIGINT {
			want = 1000 + int(s) // by the signal itself, which shells look for
		}
		r.want(t, want)
		within(t, 5*time.Second, "nobody waits", func() bool { _, w, c := n.count(t); return w == 0 && c == 0 })
	}
	run(t, n.env(), "release", "k", "--token", token).want(t, 0)
	within(t, 5*time.Second, "nothing is held", func() bool { h, _, _ := n.count(t); return h == 0 })
	if _, err := os.Stat(started); err == nil {
		t.Error("the command was started")
	}
}

// A command that ends under its lock succeeds even if the release fails. stile
// retries the release until the lease ends or a signal arrives.
func TestReleaseEndsWithTheLease(t *testing.T) {
	n := startNode(t)
	const lease = 3 * time.Second
	begun := func(lease time.Duration) (p *process, pid int) {
		file := filepath.Join(t.TempDir(), "pids")
		p = begin(t, n.env(), "lock", "k", "--lease", lease.String(), "-c", fmt.Sprintf(`echo $$ >>%[1]s; while ! test -e %[1]s.go; do sleep 0.02; done; exit 3`, file))
		pid = pids(t, file, 1)[0]
		n.stop(t)
		if err := os.WriteFile(file+".go", nil, 0o600); err != nil {
			t.Fatal(err)
		}
		return p, pid
	}
	p, _ := begun(lease)
	last := time.Now() // no renewal is later
	p.end(t, 10*time.Second)
	if late := time.Since(last); late > lease+time.Second {
		t.Errorf("it took %v", late)
	}
	p.result().want(t, 3, "the release reached no server")
	signalTo(t, n.cmd.Process.Pid, syscall.SIGCONT)
	within(t, 10*time.Second, "nothing is held", func() bool { h, _, _ := n.count(t); return h == 0 })

	p, pid := begun(time.Minute)
	within(t, 5*time.Second, "the command has ended", func() bool { return !alive(pid) })
	within(t, 4*time.Second, "a signal ends it", func() bool { // one may still be for the command
		p.cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-p.done:
			return true
		default:
			return false
		}
	})
	p.result().want(t, 128+int(syscall.SIGTERM))
}

// A service manager signals all processes of a job, in any order. stile still
// releases the lock, and exits with the command's status.
func TestSignalsWhileItEnds(t *testing.T) {
	n := startNode(t)
	for i := range 40 {
		key, dir := fmt.Sprint("k", i), t.TempDir()
		p := begin(t, n.env(), "lock", key, "--lease", "1m", "-c", fmt.Sprintf("trap 'exit 3' TERM; echo $$ >%[1]s/new; mv %[1]s/new %[1]s/pid; while :; do sleep 0.01; done", dir))
		command := pids(t, filepath.Join(dir, "pid"), 1)[0]
		both := []int{command, p.cmd.Process.Pid}
		if i%2 == 1 {
			slices.Reverse(both)
		}
		for _, pid := range both {
			syscall.Kill(pid, syscall.SIGTERM) // it may have ended
			time.Sleep(time.Duration(i%10) * 2 * time.Millisecond)
		}
		p.end(t, 10*time.Second).result().want(t, 3)
		if held, _, _ := n.count(t); held != 0 {
			t.Fatalf("round %d: the lock is still held\n%s", i, p.stderr())
		}
	}
}

func guardOf(t *testing.T, pid int) (guard int) {
	t.Helper()
	within(t, 5*time.Second, "the guard runs", func() bool { guard = findGuard(pid); return guard > 0 })
	return guard
}

// findGuard looks among the children of stile.
func findGuard(pid int) int {
	tasks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, file := range tasks {
		b, _ := os.ReadFile(file)
		for f := range strings.FieldsSeq(string(b)) {
			cmd, _ := os.ReadFile("/proc/" + f + "/cmdline")
			if strings.Contains(string(cmd), "__guard") {
				child, _ := strconv.Atoi(f)
				return child
			}
		}
	}
	return 0
}

// A failover does not disturb the command.
func TestLockOverFailover(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	file := filepath.Join(t.TempDir(), "pids")
	p := begin(t, c.env(), "lock", "k", "--lease", "4s", "-c", fmt.Sprintf(`echo $$ >>%s; sleep 6; echo done`, file))
	pids(t, file, 1)
	c.nodes[0].kill()
	p.end(t, 30*time.Second).result().want(t, 0, "done")
}

// The secret changes while a command runs. After a reconnect, stile renews the
// lease with the new secret.
func TestSecretChangesMeanwhile(t *testing.T) {
	nodes, clients := secretFile(t, "old"), secretFile(t, "old")
	n := startNode(t, "--secret-file", nodes)
	change := func(file, secret string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(secret+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	accepts := func(secrets, latest string, refused ...string) {
		t.Helper()
		change(nodes, secrets)
		signalTo(t, n.cmd.Process.Pid, syscall.SIGHUP)
		within(t, 10*time.Second, "the node accepts "+latest, func() bool {
			ok := run(t, append(n.env(), "STILE_SECRET_FILE="+secretFile(t, latest)), "lock", "other", "true").status == 0
			for _, s := range refused {
				ok = ok && run(t, append(n.env(), "STILE_SECRET_FILE="+secretFile(t, s)), "lock", "other", "true").status == 125
			}
			return ok
		})
	}
	addr, cut := relayTo(t, n.addr)
	file := filepath.Join(t.TempDir(), "pids")
	p := begin(t, append(n.env(), "STILE_ADDRS="+addr, "STILE_SECRET_FILE="+clients), "lock", "k", "--lease", "9s",
		"-c", fmt.Sprintf(`echo $$ >>%[1]s; while ! test -e %[1]s.go; do sleep 0.05; done`, file))
	pids(t, file, 1)
	accepts("old\nnew", "new")
	change(clients, "new")
	accepts("new", "new", "old")
	cut()
	before := n.renewals(t)
	within(t, 20*time.Second, "the lease is renewed", func() bool { return n.renewals(t) > before })
	change(file+".go", "")
	p.end(t, 10*time.Second).result().want(t, 0)
}

// A lease that can't be renewed has a reason, which the user is told.
func TestWhyNotRenewed(t *testing.T) {
	secret := secretFile(t, "old")
	n := startNode(t, "--secret-file", secret)
	addr, cut := relayTo(t, n.addr)
	file := filepath.Join(t.TempDir(), "pids")
	p := begin(t, append(n.env(), "STILE_ADDRS="+addr, "STILE_SECRET_FILE="+secretFile(t, "old")), "lock", "k", "--lease", "3s",
		"-c", fmt.Sprintf(`echo $$ >>%s; exec sleep 1000`, file))
	pids(t, file, 1)
	if err := os.WriteFile(secret, []byte("new"), 0o600); err != nil {
		t.Fatal(err)
	}
	signalTo(t, n.cmd.Process.Pid, syscall.SIGHUP)
	within(t, 10*time.Second, "the node has the new one", func() bool {
		return run(t, append(n.env(), "STILE_SECRET_FILE="+secret), "lock", "other", "true").status == 0
	})
	cut()
	p.end(t, 10*time.Second).result().want(t, 123, "could not be renewed (--lease is ", addr, "unauthorized", "--secret-file")
}

// --quiet hides a skipped run, but not errors.
func TestQuiet(t *testing.T) {
	n := startNode(t)
	run(t, n.env(), "acquire", "k", "--lease", "1m").want(t, 0)
	for _, args := range [][]string{{"--no-wait"}, {"--wait", "50ms"}, {"--no-wait", "-E", "0"}} {
		r := run(t, n.env(), append(append([]string{"lock", "k", "--quiet"}, args...), "true")...)
		want := 121
		if len(args) == 3 {
			want = 0
		}
		if r.want(t, want); r.stdout+r.stderr != "" {
			t.Errorf("%q: %q", args, r.stdout+r.stderr)
		}
	}
	n.kill()
	run(t, n.env(), "lock", "k", "--quiet", "--no-wait", "--retry-for", "100ms", "true").want(t, 122, n.addr)
}

// The shell of an account that nobody can log in to runs no line.
func TestLineWithoutLoginShell(t *testing.T) {
	n := startNode(t)
	for _, shell := range []string{"", "/usr/sbin/nologin", "/sbin/nologin", "/bin/false"} {
		run(t, append(n.env(), "SHELL="+shell), "lock", "k", "-c", "exit 7").want(t, 7)
	}
}

// Without /proc stile can't run itself again. It says so, and not that the
// command is missing.
func TestLockWithoutProc(t *testing.T) {
	hidden := func(args ...string) *exec.Cmd {
		return exec.Command("unshare", append([]string{"-m", "sh", "-c", `mount -t tmpfs none /proc && exec "$@"`, "sh"}, args...)...)
	}
	if out, err := hidden("true").CombinedOutput(); err != nil {
		if errors.Is(err, exec.ErrNotFound) && need.InCI() {
			t.Fatal(err)
		}
		t.Skipf("NOT TESTED: a system without /proc. It can't be hidden here: %v: %s", err, out)
	}
	n := startNode(t)
	c := hidden(stile, "lock", "k", "true")
	c.Env = append(cleanEnv(), n.env()...)
	out, err := c.CombinedOutput()
	if c.ProcessState.ExitCode() != 125 || !strings.Contains(string(out), "is /proc mounted here?") {
		t.Errorf("%v\n%s", err, out)
	}
	if held, _, _ := n.count(t); held != 0 {
		t.Errorf("%d held", held)
	}
}

// A waiting client keeps waiting while a single node restarts.
func TestWaitOutlivesRestart(t *testing.T) {
	t.Parallel()
	addr, err := ports.Addr("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	defer ports.Free(addr)
	n, dir := &node{addr: addr}, t.TempDir()
	n.start(t, dir, "--replication=async")
	run(t, n.env(), "acquire", "k", "--lease", "10m").want(t, 0)
	p := begin(t, n.env(), "lock", "k", "--", "echo", "done")
	within(t, 10*time.Second, "it waits", func() bool { _, w, _ := n.count(t); return w == 1 })
	n.kill()
	time.Sleep(8 * time.Second)
	n.admin = ""
	n.start(t, dir, "--replication=async") // without any lock
	p.end(t, 30*time.Second).result().want(t, 0, "done")
}
