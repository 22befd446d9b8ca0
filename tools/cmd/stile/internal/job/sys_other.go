//go:build unix && !linux

package job

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// signalAtClose does nothing here, because only Linux lets a socket choose its signal.
func (stopRight) signalAtClose(int) error { return nil }

func becomeSubreaper() bool { return false }

// Every search reads the whole process table here, so it needs none of the next five functions.

func lastPID() int { return 0 }

func processesWith([]int) ([]process, error) { return nil, errors.ErrUnsupported }

func listPIDs() ([]int, error) { return nil, errors.ErrUnsupported }

func cpuTimeOf(int) int64 { return -1 }

func isChild(int) bool { return true }

// uncatch is not implemented here. Ctrl+Z stops stile with SIGTTIN, which only
// changes the status that the shell shows.
func uncatch(syscall.Signal) (restore func(), ok bool) { return func() {}, false }

// wasIgnored is not implemented here. Go's runtime preserves only an ignored
// SIGHUP or SIGINT.
func wasIgnored(syscall.Signal) bool { return false }

const machineClock = unix.CLOCK_MONOTONIC
