package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stile-lock/stile/conformance/need"
)

// asService runs stiled to its end like a service: under systemd's variables, and without the privileges of root.
// The files of the test belong to its user.
func asService(t *testing.T, dir string, flags ...string) (status int, said string) {
	t.Helper()
	const user = 54321
	probe := exec.Command(stiled, "--version")
	probe.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER,
		Pdeathsig:   syscall.SIGKILL,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: user, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: user, HostID: os.Getgid(), Size: 1}},
	}
	err := probe.Run()
	if err != nil {
		need.SkipOrFail(t, "this test needs user namespaces: ", err)
	}
	cmd := stiledCmd(stiled, dir, flags...)
	cmd.Env = append(cmd.Environ(), "INVOCATION_ID=1", "NOTIFY_SOCKET="+filepath.Join(t.TempDir(), "nobody"))
	cmd.SysProcAttr = probe.SysProcAttr
	p := launch(t, cmd)
	status = p.status(patience)
	return status, p.stderr()
}

// Whichever file the node can't use, the error ends the start with the command that mends it.
func TestRefusedFilesHaveARemedy(t *testing.T) {
	t.Parallel()
	dir, other := t.TempDir(), t.TempDir()
	n := startIn(t, dir, "--replication=quorum")
	n.kill()
	segments, err := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	if err != nil || len(segments) == 0 {
		t.Fatalf("the log has the files %q: %v", segments, err)
	}
	want := func(path string, mode os.FileMode, remedy string, flags ...string) {
		t.Helper()
		info, err := os.Stat(path)
		must(t, err)
		must(t, os.Chmod(path, mode))
		status, said := asService(t, dir, append(flags, "--replication=quorum")...)
		must(t, os.Chmod(path, info.Mode()))
		if status != 1 || strings.Count(said, remedy) != 1 {
			t.Errorf("without access to %s: status %d, want 1 and %q in:\n%s", path, status, remedy, said)
		}
	}
	chmod := "sudo chmod -R u+rwX '" + dir + "'"
	for _, name := range []string{"", "lock", "epoch", "last-write", "wal"} {
		want(filepath.Join(dir, name), 0, chmod)
	}
	want(segments[0], 0, chmod)
	want(segments[0], 0, chmod, "--force-new-cluster")
	want(filepath.Join(dir, "wal"), 0o500, chmod, "--discard-log")

	secret, inOther := secretFile(t, "sesame"), filepath.Join(other, "new")
	for _, flag := range []string{"--secret-file=", "--accounts-file=", "--config="} {
		want(secret, 0, "sudo chmod u+r '"+secret+"'", flag+secret)
	}
	want(secret, 0, "sudo chmod u+r '"+secret+"'", "--tls-cert="+secret, "--tls-key="+secret)
	want(other, 0o500, "-m 700 '"+inOther+"'", "--state-dir="+inOther)
	want(other, 0o500, "sudo touch '"+inOther+"'", "--audit-log="+inOther)

	// A recursive command follows no link.
	moved := filepath.Join(other, "wal")
	must(t, os.Rename(filepath.Join(dir, "wal"), moved))
	must(t, os.Symlink(moved, filepath.Join(dir, "wal")))
	moved, err = filepath.EvalSymlinks(moved)
	must(t, err)
	want(segments[0], 0, "sudo chmod -R u+rwX '"+moved+"'")

	if os.Getuid() == 0 { // only root can give a file to another user
		epoch := filepath.Join(dir, "epoch")
		must(t, os.Chown(epoch, 65534, 65534))
		want(epoch, 0o600, "sudo chown -R 54321:54321 '"+dir+"'")
	}
}
