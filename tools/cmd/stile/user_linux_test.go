package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// unprivileged lets stile be run by nobody, and returns the program by which
// nobody becomes root.
func unprivileged(t *testing.T) (credential *syscall.Credential, sudo string) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("NOT TESTED: commands of another user. That needs root")
	}
	dir, err := os.MkdirTemp("", "stile-sudo-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	program, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	sudo = filepath.Join(dir, "sudo")
	for _, err := range []error{
		os.WriteFile(sudo, program, 0o755), os.Chmod(sudo, 0o4755|os.ModeSetuid), os.Chmod(dir, 0o755), os.Chmod(filepath.Dir(stile), 0o755),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	credential = &syscall.Credential{Uid: 65534, Gid: 65534}
	probe := exec.Command(sudo, asRoot, "true")
	probe.SysProcAttr = &syscall.SysProcAttr{Credential: credential}
	if out, err := probe.CombinedOutput(); err != nil {
		t.Skipf("NOT TESTED: commands of another user. Nobody can become root here: %v: %s", err, out)
	}
	return credential, sudo
}

// A command that sudo runs can't be sent signals. The user is told so at once,
// and the lock is held as long as the command runs.
func TestCommandOfAnotherUser(t *testing.T) {
	nobody, sudo := unprivileged(t)
	t.Parallel() // only now: the fork of another test would keep the new program open for writing
	n := startNode(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "pids")
	line := fmt.Sprintf(`echo $$ >>%s; exec sleep 1000`, file)

	p := beginAs(t, nobody, n.env(), "lock", "k", "--lease", "20s", "--grace", "10s", "--", sudo, asRoot, line)
	pid := pids(t, file, 1)[0]
	signalTo(t, p.cmd.Process.Pid, syscall.SIGTERM)
	within(t, 10*time.Second, "it says that SIGTERM fails", func() bool { return strings.Contains(p.stderr(), "SIGTERM can't be passed on") })
	if held, _, _ := n.count(t); held != 1 || !alive(pid) {
		t.Errorf("%d held, the command lives: %v", held, alive(pid))
	}
	// No server renews the lease for a while. There is much time left when one
	// does again.
	n.stop(t)
	within(t, 30*time.Second, "it says that the command can't be ended", func() bool { return strings.Contains(p.stderr(), "the command can't be ended") })
	signalTo(t, n.cmd.Process.Pid, syscall.SIGCONT)
	renewed := n.renewals(t)
	within(t, 30*time.Second, "the lease is renewed again", func() bool { return n.renewals(t) > renewed })
	signalTo(t, pid, syscall.SIGTERM)
	p.end(t, 10*time.Second).result().want(t, 128+int(syscall.SIGTERM), fmt.Sprintf("sudo kill -- -%d", pid))
	if held, _, _ := n.count(t); held != 0 || strings.Contains(p.stderr(), "WITHOUT") {
		t.Errorf("%d held\n%s", held, p.stderr())
	}

	// None ever does: the command goes on, and nobody says that it was ended.
	p = beginAs(t, nobody, n.env(), "lock", "k", "--lease", "3s", "--", sudo, asRoot, line)
	pid = pids(t, file, 2)[1]
	n.stop(t)
	within(t, 30*time.Second, "it says that the lock is lost", func() bool { return strings.Contains(p.stderr(), "WITHOUT the lock") })
	if !alive(pid) || strings.Contains(p.stderr(), "is killed") {
		t.Errorf("the command lives: %v\n%s", alive(pid), p.stderr())
	}
	signalTo(t, pid, syscall.SIGTERM)
	p.end(t, 10*time.Second).result().want(t, 123)
}

// What sudo leaves behind can't be ended either: the lock is held until it has.
func TestLeftoverOfAnotherUser(t *testing.T) {
	nobody, sudo := unprivileged(t)
	t.Parallel() // only now: the fork of another test would keep the new program open for writing
	n := startNode(t)
	file := filepath.Join(t.TempDir(), "pids")
	const says = "the lock is held until they have ended"
	p := beginAs(t, nobody, n.env(), "lock", "k", "--lease", "10s", "--", sudo, asRoot, fmt.Sprintf(`sleep 1000 >/dev/null 2>&1 & echo $! >>%s`, file))
	pid := pids(t, file, 1)[0]
	within(t, 10*time.Second, "it says what it waits for", func() bool { return strings.Contains(p.stderr(), says) })
	before := n.renewals(t)
	within(t, 20*time.Second, "the lease is renewed", func() bool { return n.renewals(t) > before })
	if held, _, _ := n.count(t); held != 1 {
		t.Errorf("%d held", held)
	}
	signalTo(t, pid, syscall.SIGTERM)
	p.end(t, 10*time.Second).result().want(t, 0)
	if strings.Count(p.stderr(), says) != 1 {
		t.Errorf("it is said more than once:\n%s", p.stderr())
	}

	// A script of nobody's is ended for its lease, and what it had sudo run is
	// not.
	p = beginAs(t, nobody, n.env(), "lock", "k", "--lease", "3s", "-c", fmt.Sprintf(`%s %s 'echo $$ >>%s; exec sleep 1000 >/dev/null 2>&1'; true`, sudo, asRoot, file))
	pid = pids(t, file, 2)[1]
	n.stop(t)
	p.end(t, 20*time.Second).result().want(t, 123, "they keep running WITHOUT the lock")
	if !alive(pid) {
		t.Error("the process of root has ended")
	}
	signalTo(t, pid, syscall.SIGKILL)
}
