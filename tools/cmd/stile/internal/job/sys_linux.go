package job

import (
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// signalAtClose has the kernel send SIGTERM to a target of kill(2) when no process holds the sockets any
// more. The socket that closes first wakes the other one, see O_ASYNC in fcntl(2).
func (s stopRight) signalAtClose(target int) error {
	settings := []struct{ command, value int }{
		{unix.F_SETOWN, target}, {unix.F_SETSIG, int(syscall.SIGTERM)}, {unix.F_SETFL, unix.O_ASYNC},
	}
	for _, fd := range s {
		for _, set := range settings {
			_, err := unix.FcntlInt(uintptr(fd), set.command, set.value)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// becomeSubreaper adopts the command's orphans, so that their exit raises SIGCHLD
// here. It reports whether that succeeded.
func becomeSubreaper() bool { return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == nil }

// uncatch gives a signal its default action until restore is called. Go has no API for this.
func uncatch(s syscall.Signal) (restore func(), ok bool) {
	var byDefault, before action
	ok = sigaction(s, &byDefault, &before)
	return func() { sigaction(s, &before, nil) }, ok // after a failure, this call fails too
}

// action has more room than the kernel's struct sigaction needs, on every
// architecture. All of it zero is the default action.
type action [8]uintptr

func sigaction(s syscall.Signal, to, old *action) bool {
	const setSize = 8 // the size of the kernel's sigset_t; a wrong size fails the call
	_, _, e := syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, uintptr(s), uintptr(unsafe.Pointer(to)), uintptr(unsafe.Pointer(old)), setSize, 0, 0)
	return e == 0
}

// wasIgnored reports whether this program was started with a signal ignored, as
// a shell's trap does it. Go's runtime respects that for SIGHUP and SIGINT only.
// For other signals it installs its own handler, and has no function that tells
// what was there before. But its handler acts on that once the program ignores
// the signal. So this forks a process that sends itself the signal with that
// handler in place: it dies unless the signal was ignored.
func wasIgnored(s syscall.Signal) bool {
	if runtime.GOARCH == "s390x" {
		return false // its clone has other arguments
	}
	var handler, byDefault action
	if !sigaction(s, nil, &handler) {
		return false
	}
	signal.Ignore(s)
	sigaction(s, &handler, nil) // which Ignore has removed
	pid, _, e := syscall.RawSyscall6(syscall.SYS_CLONE, uintptr(syscall.SIGCHLD), 0, 0, 0, 0, 0)
	if pid == 0 && e == 0 {
		// This process has one thread and no scheduler: system calls only. SIGQUIT
		// would leave a core dump.
		syscall.RawSyscall(syscall.SYS_PRCTL, unix.PR_SET_DUMPABLE, 0, 0)
		self, _, _ := syscall.RawSyscall(syscall.SYS_GETPID, 0, 0, 0)
		syscall.RawSyscall(syscall.SYS_KILL, self, uintptr(s), 0)
		for {
			syscall.RawSyscall(syscall.SYS_EXIT_GROUP, 0, 0, 0)
		}
	}
	survived := e == 0 && awaitChild(int(pid)).Exited()
	// The runtime handles the signal again.
	sigaction(s, &byDefault, nil)
	c := make(chan os.Signal, 1)
	signal.Notify(c, s)
	signal.Stop(c)
	return survived
}

// machineClock goes on while the machine sleeps.
const machineClock = unix.CLOCK_BOOTTIME
