package rig

import (
	"encoding/json"
	"math"
	"os/exec"
	"path/filepath"
	"strings"
)

// Test is the part of testing.TB that Spawn and Serve use.
type Test interface {
	Helper()
	Cleanup(func())
	Failed() bool
	Fatal(args ...any)
	Logf(format string, args ...any)
}

// Spawn starts a program that ends with the test, and logs its stderr if the test fails. A SysProcAttr, if the command
// has one, must make it the leader of a process group.
func Spawn(t Test, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := launch(cmd, math.MaxInt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("%s wrote:\n%s", filepath.Base(cmd.Path), strings.Join(p.log(), "\n"))
		}
	})
	return p
}

// Command is the command of a node on free ports of loopback that logs JSON. Flags given here win.
func Command(stiled, stateDir string, flags ...string) *exec.Cmd {
	return exec.Command(stiled, append([]string{
		"--listen=127.0.0.1:0", "--admin=127.0.0.1:0", "--state-dir", stateDir, "--log-format=json",
	}, flags...)...)
}

// Single is a node that belongs to no Cluster.
type Single struct {
	*Process
	Addr, Admin string
}

// Serve spawns a node that logs as those of Command do, and returns when it listens.
func Serve(t Test, cmd *exec.Cmd) *Single {
	t.Helper()
	p := Spawn(t, cmd)
	var start struct{ Listen, Admin string }
	line, err := p.WaitFor(`"listen":`, 2*Patience)
	if err == nil {
		err = json.Unmarshal([]byte(line), &start)
	}
	if err != nil {
		t.Fatal(err)
	}
	return &Single{Process: p, Addr: start.Listen, Admin: start.Admin}
}
