package job

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
)

func TestAnIdleJobIsNotSearched(t *testing.T) {
	cmd := exec.Command("sh", "-c", "read -r line; sleep 100 & echo forked; wait")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	in, _ := cmd.StdinPipe() // Start reports a failure
	out, _ := cmd.StdoutPipe()
	err := cmd.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
	}()
	m := newMembers()
	m.adopter = os.Getpid()
	err = m.begin(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	for m.known == nil || m.known[cmd.Process.Pid].busy || cpuTimeOf(cmd.Process.Pid) != m.cpuTimes[cmd.Process.Pid] {
		m.cpuTimes = nil // until the shell waits for its line
		m.follow()
	}
	for range 10 {
		m.follow()
	}
	if m.recent.skipped == 0 {
		t.Error("the new pids were looked at, although the job has not run")
	}

	_, _ = io.WriteString(in, "\n") // the shell has no output after a failure
	_, err = bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	for cpuTimeOf(cmd.Process.Pid) == m.cpuTimes[cmd.Process.Pid] {
		runtime.Gosched() // until the kernel's next tick
	}
	m.follow()
	if len(m.members()) != 2 {
		t.Errorf("after a fork, the members are %v, want the shell and its child", m.members())
	}
}
