package e2e

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/need"
)

func init() { helpers["volume"] = keepVolume }

// volumeSize is less than any disk has on which the tests run.
const volumeSize = 64 << 20

// keepVolume mounts a volume of a kind at a path, and keeps its mount namespace alive. The kind "ext4" is a tmpfs that
// has the directory of a new ext4.
func keepVolume(args []string) error {
	kind, path := args[0], args[1]
	var err error
	switch kind {
	case "bind":
		err = syscall.Mount(path, path, "", syscall.MS_BIND, "")
	case "read-only":
		err = syscall.Mount("volume", path, "tmpfs", syscall.MS_RDONLY, "")
	case "ramfs":
		err = syscall.Mount("volume", path, "ramfs", 0, "")
	default:
		err = syscall.Mount("volume", path, "tmpfs", 0, fmt.Sprint("size=", volumeSize))
	}
	if err == nil && kind == "ext4" {
		err = os.Mkdir(filepath.Join(path, "lost+found"), 0)
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stderr, "the volume is ready")
	time.Sleep(10 * time.Minute)
	return nil
}

// withVolume returns the path under which a state directory has a volume at wal. That path leads into the mount
// namespace of a helper, so nothing is mounted for the rest of the machine.
func withVolume(t *testing.T, dir, kind string) string {
	t.Helper()
	mountPoint := filepath.Join(dir, "wal")
	must(t, os.Mkdir(mountPoint, 0o700))
	return filepath.Dir(mountVolume(t, mountPoint, kind))
}

// mountVolume returns the path under which a directory is a volume.
func mountVolume(t *testing.T, mountPoint, kind string) string {
	t.Helper()
	cmd := exec.Command("/proc/self/exe", kind, mountPoint)
	cmd.Env = append(rig.Environ(), helperEnv+"=volume")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	output, err := cmd.StderrPipe()
	must(t, err)
	err = cmd.Start()
	if err != nil {
		need.SkipOrFail(t, "this test needs user namespaces: ", err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have failed
		_ = cmd.Wait()         // which reports the kill
	})
	said, err := bufio.NewReader(output).ReadString('\n')
	if said != "the volume is ready\n" {
		need.SkipOrFail(t, "this test needs mounts in a user namespace: ", said, err)
	}
	return fmt.Sprintf("/proc/%d/root%s", cmd.Process.Pid, mountPoint)
}

// wantOnlyOnVolume checks where the files of the log are.
func wantOnlyOnVolume(t *testing.T, dir string) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(dir, "*", "0*"))
	must(t, err)
	if len(segments) == 0 {
		t.Error("the log has no files")
	}
	for _, path := range segments {
		if filepath.Dir(path) != filepath.Join(dir, "wal") {
			t.Errorf("%s is not on the volume", path)
		}
	}
}

// moveBack puts the log where earlier releases began it.
func moveBack(t *testing.T, dir string) {
	t.Helper()
	content, err := os.ReadFile(firstFile(dir))
	must(t, err)
	must(t, os.Mkdir(filepath.Join(dir, "log"), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "log", "0000000000000000.log"), content, 0o600))
	must(t, os.Remove(firstFile(dir)))
}

// The life of a single node, from another mode to a discarded log.
func TestLogOnAVolumeOfItsOwn(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"empty", "ext4", "bind"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			quorum := "--replication=quorum"
			dir := withVolume(t, t.TempDir(), kind)
			startIn(t, dir).kill()
			n := startIn(t, dir, quorum)
			last := n.dial().acquire("kept", "3600")
			next := func(key string) {
				t.Helper()
				token := n.dial().acquire(key, "3600")
				if token <= last {
					t.Errorf("%s: token %d after %d", key, token, last)
				}
				last = token
			}
			restart := func(when string) {
				t.Helper()
				n = startIn(t, dir, quorum)
				c := n.dial()
				c.send("A kept -1 60")
				c.want("T kept")
				next(when)
			}
			n.kill()
			moveBack(t, dir)
			restart("upgraded")
			n.waitFor("moved the Raft log")
			wantOnlyOnVolume(t, dir)

			must(t, os.Remove(firstFile(dir)))
			n.problem("has written it again")
			n.kill()
			restart("rewritten")

			n.kill()
			repair(t, 0, "are lost", "--force-new-cluster", "--state-dir="+dir)
			restart("forced")
			wantOnlyOnVolume(t, dir)

			n.kill()
			repair(t, 0, filepath.Join(dir, "wal", "discarded-"), "--discard-log", "--state-dir="+dir)
			n = startIn(t, dir, quorum)
			next("kept")
			wantOnlyOnVolume(t, dir)
		})
	}
}

// A volume that is not mounted looks like an empty directory.
func TestLogWhoseVolumeIsMissing(t *testing.T) {
	t.Parallel()
	unmounted := t.TempDir()
	dir := withVolume(t, unmounted, "empty")
	n := startIn(t, dir, "--replication=quorum")
	n.dial().acquire("kept", "3600")
	n.kill()
	refusesToStart(t, stiled, unmounted, 1, []string{"--replication=quorum"}, "missing or empty", "mount it and start the node again")
	c := startIn(t, dir, "--replication=quorum").dial()
	c.send("A kept -1 60")
	c.want("T kept")
}

func TestReadOnlyVolumeIsRefusedAtTheStart(t *testing.T) {
	t.Parallel()
	dir := withVolume(t, t.TempDir(), "read-only")
	refusesToStart(t, stiled, dir, 1, []string{"--replication=quorum"}, filepath.Join(dir, "wal"), "mount it for writing")
}

func TestFreeSpaceIsThatOfTheVolumeOfTheLog(t *testing.T) {
	t.Parallel()
	dir := withVolume(t, t.TempDir(), "empty")
	must(t, os.WriteFile(filepath.Join(dir, "wal", "other"), make([]byte, volumeSize*3/4), 0o600))
	n := startIn(t, dir, "--replication=quorum")
	n.problem(fmt.Sprintf("volume of %d MiB", volumeSize>>20))
	n.problem(filepath.Join(dir, "wal"))
}

// ramfs reports 0 blocks, of which 0 are free.
func TestVolumeThatReportsNoSpaceIsNotFull(t *testing.T) {
	t.Parallel()
	n := startIn(t, withVolume(t, t.TempDir(), "ramfs"), "--replication=quorum")
	n.waitFor("the free space for the log is unknown")
	c := n.dial()
	for i := range 10 {
		c.acquire(fmt.Sprint("key", i), "60")
	}
	problems := strings.Join(n.state().Problems, "\n")
	if strings.Contains(problems, "the disk is") {
		t.Errorf("the problems are: %s", problems)
	}
	_, metrics := ask(t, n.admin, "GET", "/metrics", "", "")
	if !strings.Contains(metrics, "\nstile_wal_bytes ") || strings.Contains(metrics, "\nstile_wal_free_bytes ") {
		t.Errorf("want the size of the log, and no free space that would raise an alert:\n%s", metrics)
	}
}

// A member whose log has lost its end discards that log by itself, and gets the locks again.
func TestMemberWithAVolumeDiscardsItsLog(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "quorum")
	for i, dir := range c.dirs {
		c.dirs[i] = withVolume(t, dir, "ext4")
	}
	c.startAll()
	c.loseEnd("held")
	c.start(1)
	c.start(2)
	c.nodes[1].waitFor("discarded an outdated log")
	c.isFree("later")
	c.isHeld("held", "after the discard")
	wantOnlyOnVolume(t, c.dirs[1])
}

// A dead or full standby shows at every node, before it costs the cluster its majority.
func TestProblemsOfPeers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "quorum")
	c.dirs[1] = withVolume(t, c.dirs[1], "empty")
	var nodes []*node
	for i, addr := range c.addrs {
		nodes = append(nodes, serve(t, c.dirs[i], stiledCmd(stiled, c.dirs[i], "--replication=quorum", "--listen="+addr, "--peers="+c.peers)))
	}
	for _, n := range nodes {
		n.eventually("it is well", func(s state) bool { return s.Ready && len(s.Problems) == 0 })
	}
	must(t, os.WriteFile(filepath.Join(c.dirs[1], "wal", "other-file"), make([]byte, volumeSize-8<<20), 0o600))
	nodes[0].problem("node 1 at " + c.addrs[1] + " is short of disk space")
	nodes[2].problem("node 1 at " + c.addrs[1] + " is short of disk space")
	nodes[2].kill()
	nodes[0].problem("node 2 at " + c.addrs[2] + " is unreachable")
}
