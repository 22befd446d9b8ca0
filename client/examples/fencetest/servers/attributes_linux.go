package servers

import "syscall"

// Child gives a child its own process group, which Ctrl+C doesn't reach. The child
// gets the signal when this process dies.
func Child(sig syscall.Signal) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: sig}
}
