//go:build unix && !linux

package job

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// signalAtClose does nothing here, because only Linux lets a socket choose its signal.
func (stopRight) signalAtClose(int) error { return nil }

func becomeSubreaper() bool { return false }

// uncatch is not implemented here. Ctrl+Z stops stile with SIGTTIN, which only
// changes the status that the shell shows.
func uncatch(syscall.Signal) (restore func(), ok bool) { return func() {}, false }

// wasIgnored is not implemented here. Go's runtime preserves only an ignored
// SIGHUP or SIGINT.
func wasIgnored(syscall.Signal) bool { return false }

const machineClock = unix.CLOCK_MONOTONIC
