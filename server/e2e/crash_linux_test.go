package e2e

import (
	"syscall"
	"testing"
)

// The watchdog of systemd sends SIGABRT, and the unit does not restart a node after status 2.
func TestCrashIsNotWrongSettings(t *testing.T) {
	t.Parallel()
	p := launch(t, stiledCmd(stiled, t.TempDir()))
	p.waitFor("stiled serves")
	p.signal(syscall.SIGABRT)
	p.status(patience)
	if status := p.Cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGABRT {
		t.Errorf("stiled ended with %v, want SIGABRT", p.Cmd.ProcessState)
	}
}
