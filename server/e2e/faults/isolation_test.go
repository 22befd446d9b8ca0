//go:build linux

package faults

import (
	"encoding/json"
	"errors"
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
	"github.com/stile-lock/stile/server/e2e/faults/internal/disk"
)

// A run mounts file systems, replaces the resolver's settings and sets firewall rules. So that none
// of this touches the machine, the test starts itself again for each run, with a network and mounts
// of its own. A user namespace gives it the permission for that, also without root. Only
// root outside of a user namespace may mount ext4 and xfs, so the runs on these have none.

// planVariable is the environment variable that gives the isolated process its plan.
const planVariable = "FAULT_TEST_PLAN"

// lacksSomething is the exit status of an isolated process that can't set itself up.
const lacksSomething = 77

// runLimit ends a run that hangs in spite of the limits on each of its steps.
const runLimit = 20 * time.Minute

func isolated() bool { return os.Getenv(planVariable) != "" }

// isolate runs a plan in a process with new namespaces, and returns what that has printed.
func isolate(t *testing.T, p plan) (output string, passed bool) {
	t.Helper()
	if p.Disk != disk.Model && os.Geteuid() != 0 {
		end := t.Skipf
		if *onlyClusters != "" {
			end = t.Fatalf
		}
		end("only root can mount %s: see docs/internals/testing.md", p.Disk)
	}
	text, err := json.Marshal(p)
	ok(t, err)
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^TestFaults$", "-test.v", fmt.Sprint("-test.timeout=", runLimit))
	// Other users than root may lack ip and nft in their PATH.
	cmd.Env = append(rig.Environ(), planVariable+"="+string(text), "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if p.Disk == disk.Model {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	cmd.WaitDelay = time.Second
	printed, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil || cmd.ProcessState.ExitCode() == lacksSomething {
		need.SkipOrFail(t, fmt.Sprintf("the fault test can't run here: %v\n%s\nIt needs user namespaces, /dev/fuse, ip, ss and nft, and for ext4 and xfs loop devices and mkfs: see docs/internals/testing.md.", err, printed))
	}
	return string(printed), cmd.ProcessState.Success()
}

// runIsolated is the test in the isolated process.
func runIsolated(t *testing.T) {
	var p plan
	ok(t, json.Unmarshal([]byte(os.Getenv(planVariable)), &p))
	err := setUpNamespaces(p.Dir, p.Disk)
	if err != nil {
		fmt.Println(err)
		os.Exit(lacksSomething)
	}
	runPlan(t, p)
}

// hasOwnNamespaces reports whether isolate has started this process: only isolate maps a single
// user, or gives the process other mounts and another network than its parent has.
func hasOwnNamespaces() bool {
	users, err := os.ReadFile("/proc/self/uid_map")
	if err == nil && strings.HasSuffix(string(users), " 1\n") {
		return true
	}
	for _, kind := range []string{"mnt", "net"} {
		own, ownErr := os.Readlink("/proc/self/ns/" + kind)
		parents, parentsErr := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", os.Getppid(), kind))
		if ownErr != nil || parentsErr != nil || own == parents {
			return false
		}
	}
	return true
}

func setUpNamespaces(dir string, kind disk.Kind) error {
	// The variable alone must never lead to a change of the machine.
	if !hasOwnNamespaces() {
		return fmt.Errorf("%s is set, but the process has no namespaces of its own", planVariable)
	}
	err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, "")
	if err != nil {
		return fmt.Errorf("making the mounts private: %w", err)
	}
	trial, err := disk.Mount(kind, filepath.Join(dir, "trial"), smallDisk)
	if err != nil {
		return err
	}
	return errors.Join(
		trial.Unmount(),
		execute("ip", "link", "set", "lo", "up"),
		setFirewall("ip saddr 127.0.0.2 tcp dport 1 "+refuse),
		setFirewall(),
		replaceFile(dir, "/etc/resolv.conf", resolverSettings(rig.Clients)),
		replaceFile(dir, "/etc/nsswitch.conf", "hosts: files dns\n"),
	)
}

// replaceFile gives a file other content, for this process and its children.
func replaceFile(dir, path, content string) error {
	replacement := filepath.Join(dir, filepath.Base(path))
	err := os.WriteFile(replacement, []byte(content), 0o600)
	if err != nil {
		return err
	}
	err = syscall.Mount(replacement, path, "", syscall.MS_BIND, "")
	if err != nil {
		return fmt.Errorf("replacing %s: %w", path, err)
	}
	return nil
}

// refuse ends a firewall rule that refuses connections as a closed port does. A relay of package rig
// can only accept a connection and then reset it.
const refuse = "reject with tcp reset"

// setFirewall replaces the rules for incoming packets.
func setFirewall(rules ...string) error {
	const table = "flush ruleset; table ip faults { chain input { type filter hook input priority 0; %s }; }"
	return execute("nft", fmt.Sprintf(table, strings.Join(append(rules, "accept;"), "; ")))
}

func execute(program string, args ...string) error {
	output, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", program, err, output)
	}
	return nil
}
