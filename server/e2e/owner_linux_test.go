package e2e

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stile-lock/stile/conformance/need"
)

const serviceUser = 54321

// dirOfService returns a directory of serviceUser, in a directory that only root can enter.
func dirOfService(t *testing.T) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can give files to another user")
	}
	dir := t.TempDir()
	must(t, os.Chmod(filepath.Dir(dir), 0o700))
	must(t, os.Chown(dir, serviceUser, serviceUser))
	return dir
}

func ownerOf(t *testing.T, path string) uint32 {
	t.Helper()
	info, err := os.Stat(path)
	must(t, err)
	return info.Sys().(*syscall.Stat_t).Uid
}

func wantFilesOfService(t *testing.T, dir string) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		must(t, err)
		info, err := entry.Info()
		must(t, err)
		// The kill may come between the creation of this file and its change of owner. No node opens it again.
		isUnborn := strings.HasPrefix(entry.Name(), "epoch.new-") && info.Size() == 0
		owner := ownerOf(t, path)
		if owner != serviceUser && !isUnborn {
			t.Errorf("%s belongs to user %d", path, owner)
		}
		return nil
	}))
}

func TestANodeOfRootKeepsTheOwnerOfTheStateDirectory(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, mode string
		volume     bool
	}{{"async", "async", false}, {"quorum", "quorum", false}, {"volume", "quorum", true}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dirs := []string{dirOfService(t), dirOfService(t)}
			if c.volume {
				must(t, os.Symlink(dirs[1], filepath.Join(dirs[0], "wal")))
			}
			n := startIn(t, dirs[0], "--replication="+c.mode, "--audit-log="+filepath.Join(dirs[0], "audit"))
			n.dial().acquire("key", "10")
			n.kill()
			for _, dir := range dirs {
				wantFilesOfService(t, dir)
			}
		})
	}
}

func TestANodeOfRootGivesAwayNoFileBehindALink(t *testing.T) {
	t.Parallel()
	dir, ofRoot := dirOfService(t), t.TempDir()
	must(t, os.Symlink(ofRoot, filepath.Join(dir, "wal")))
	n := startIn(t, dir, "--replication=quorum")
	n.kill()
	for _, path := range []string{ofRoot, firstFile(dir)} {
		if ownerOf(t, path) != 0 {
			t.Errorf("%s was given away", path)
		}
	}
}

// A node has written the directory. Its owner then replaces one name with a link to a copy that is root's.
func TestANodeOfRootFollowsNoLinkOfAnotherUser(t *testing.T) {
	t.Parallel()
	for mode, names := range map[string][]string{
		"sync":   {"lock", "epoch", "audit", "table", "table/last-write"},
		"quorum": {"wal", "wal/0000000000000000.wal", "last-write"},
	} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			dir := dirOfService(t)
			flags := []string{"--replication=" + mode, "--audit-log=" + filepath.Join(dir, "audit")}
			n := startIn(t, dir, flags...)
			n.dial().acquire("key", "10")
			n.kill()
			for _, name := range names {
				path, target := filepath.Join(dir, name), filepath.Join(t.TempDir(), "of-root")
				must(t, os.Rename(path, target))
				must(t, os.Symlink(target, path))
				must(t, os.Lchown(path, serviceUser, serviceUser))
				refusesToStart(t, stiled, dir, 1, flags, path+" is a symbolic link")
				if name == "lock" || name == "wal" {
					repair(t, 1, path+" is a symbolic link", "--discard-log", "--state-dir="+dir)
				}
				must(t, os.Remove(path))
				must(t, os.Rename(target, path))
			}
		})
	}
}

func TestANodeOfRootFollowsNoLinkThatAppearsLater(t *testing.T) {
	t.Parallel()
	dir, ofRoot := dirOfService(t), filepath.Join(t.TempDir(), "file")
	audit := filepath.Join(dir, "audit")
	must(t, os.WriteFile(ofRoot, []byte("precious"), 0o600))
	n := startIn(t, dir, "--audit-log="+audit)
	must(t, os.Remove(audit))
	must(t, os.Symlink(ofRoot, audit))
	must(t, os.Lchown(audit, serviceUser, serviceUser))
	c := n.dial()
	c.release("key", c.acquire("key", "10"))
	n.problem(audit + " is a symbolic link")
	if contentOf(t, ofRoot) != "precious" {
		t.Errorf("root's file has %q", contentOf(t, ofRoot))
	}
}

// The lock file has the directory's owner, but a repair must not become a user who can't reach the log.
func TestRootRepairsWhatOnlyRootCanReach(t *testing.T) {
	t.Parallel()
	dir := dirOfService(t)
	n := startIn(t, dir, "--replication=quorum")
	n.kill()
	repair(t, 0, "", "--force-new-cluster", "--state-dir="+dir)
	repair(t, 0, "", "--discard-log", "--state-dir="+dir)
	wantFilesOfService(t, dir)
}

// In a container, root may be unable to give a file away, or to open a file that it has given away.
func TestANodeOfRootWithFewCapabilities(t *testing.T) {
	t.Parallel()
	for _, capabilities := range []string{"-all", "-all,+chown"} {
		t.Run(capabilities, func(t *testing.T) {
			t.Parallel()
			dir := dirOfService(t)
			must(t, os.Chmod(dir, 0o777))
			limit := []string{"setpriv", "--inh-caps=-all", "--bounding-set=" + capabilities}
			probe := exec.Command(limit[0], append(limit[1:], "true")...)
			err := probe.Run()
			if err != nil {
				need.SkipOrFail(t, "this test needs setpriv: ", err)
			}
			for range 2 {
				cmd := stiledCmd(stiled, dir, "--replication=quorum")
				cmd.Path, cmd.Args = probe.Path, append(limit, cmd.Args...)
				n := serve(t, dir, cmd)
				n.eventually("the log is in wal", func(state) bool {
					_, err := os.Stat(firstFile(dir))
					return err == nil
				})
				c := n.dial()
				c.release("key", c.acquire("key", "10"))
				n.kill()
			}
		})
	}
}
