//go:build !linux

package servers

import "syscall"

// Child gives a child its own process group, which Ctrl+C doesn't reach.
func Child(syscall.Signal) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
