package job

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// startJob starts a shell that forks when it gets a line, and then prints one.
func startJob(t *testing.T) (m *members, fork func()) {
	t.Helper()
	cmd := exec.Command("sh", "-c", "read -r line; sleep 100 & echo forked; wait")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	in, _ := cmd.StdinPipe() // Start reports a failure
	out, _ := cmd.StdoutPipe()
	err := cmd.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
	})
	m = newMembers()
	m.adopter = os.Getpid()
	err = m.begin(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	return m, func() {
		_, _ = io.WriteString(in, "\n") // the shell has no output after a failure
		_, err := bufio.NewReader(out).ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestAnIdleJobIsNotSearched(t *testing.T) {
	m, fork := startJob(t)
	shell := m.command.pid
	for m.known == nil || m.known[shell].busy || cpuTimeOf(shell) != m.cpuTimes[shell] {
		m.cpuTimes = nil // until the shell waits for its line
		m.follow()
	}
	for range 10 {
		m.follow()
	}
	if m.recent.skipped == 0 {
		t.Error("the new pids were looked at, although the job has not run")
	}

	fork()
	for cpuTimeOf(shell) == m.cpuTimes[shell] {
		runtime.Gosched() // until the kernel's next tick
	}
	m.follow()
	if len(m.members()) != 2 {
		t.Errorf("after a fork, the members are %v, want the shell and its child", m.members())
	}
}

func TestSIGTERMReadsOnlyTheNewProcesses(t *testing.T) {
	m, fork := startJob(t)
	fork()
	m.pinPresent()
	if len(m.members()) != 2 {
		t.Errorf("before the signal, the members are %v, want the shell and its child", m.members())
	}
	err := m.ask(wholeJob, syscall.SIGTERM)
	if err != nil {
		t.Fatal(err)
	}
	_ = m.signal(wholeJob, syscall.SIGCONT) // the job may have ended
	pidsHaveWrapped := lastPID() < m.command.pid
	if !m.listedAt.IsZero() && !pidsHaveWrapped {
		t.Error("the whole process table was read")
	}
}

func TestTheGuardStopsKillingAJobThatIsGone(t *testing.T) {
	m, _ := startJob(t)
	w := &watchdog{job: m}
	for deadline := time.Now().Add(time.Minute); w.due(machineTime().Add(time.Hour)) != nothingDue; {
		if time.Now().After(deadline) {
			t.Fatal("the guard still repeats its SIGKILL")
		}
		w.beginEnding(machineTime())
		w.act()
	}
	if m.commandRuns() {
		t.Error("the guard has stopped while the command runs")
	}
}
