//go:build unix

package job

import (
	"os/signal"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// terminal is the controlling terminal, which Run hands to a command that has its own
// process group. It is nil without one, and then only give must not be called.
type terminal struct {
	fd      int
	given   bool // to the command's group
	isAlone bool // see isAloneInGroup
}

func openTerminal() *terminal {
	fd, err := syscall.Open("/dev/tty", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	return &terminal{fd: fd, isAlone: isAloneInGroup()}
}

func (t *terminal) close() {
	if t != nil {
		syscall.Close(t.fd)
	}
}

// group is the process group in the foreground.
func (t *terminal) group() int {
	if t == nil {
		return -1
	}
	g, err := unix.IoctlGetInt(t.fd, unix.TIOCGPGRP)
	if err != nil {
		return -1
	}
	return g
}

// mine reports whether this process is in the foreground.
func (t *terminal) mine() bool { return t != nil && t.group() == syscall.Getpgrp() }

// has reports whether the group was given the terminal and still has it.
func (t *terminal) has(group int) bool { return t != nil && t.given && t.group() == group }

// interactive reports whether the caller has left both the keyboard and the screen to this process.
func (t *terminal) interactive() bool {
	return t.mine() && term.IsTerminal(0) && term.IsTerminal(1) && !runsBesideScript()
}

// runsBesideScript reports whether a script has started this process with &. That makes it ignore SIGINT and
// SIGQUIT, but unlike a trap, not the script too.
func runsBesideScript() bool {
	mayIgnoreQuit := signal.Ignored(syscall.SIGQUIT) || runtime.GOOS != "linux" // see wasIgnored
	if !signal.Ignored(syscall.SIGINT) || !mayIgnoreQuit {
		return false
	}
	script, _ := readProcess(syscall.Getpgrp()) // an unknown process ignores nothing
	return !script.ignores(syscall.SIGINT)
}

// mayGive reports whether the command gets the terminal without asking. Otherwise another process of this
// group may need it, so the command gets it on demand, see stopped.
func (t *terminal) mayGive() bool { return t.interactive() || t.mine() && t.isAlone }

// give puts a group into the foreground.
func (t *terminal) give(group int) {
	t.given = true
	t.set(group)
}

// take puts this process's group into the foreground again, if the command's group is still
// there. The user's shell has the terminal if the caller has ended, and would exit without it.
func (t *terminal) take(group int) {
	if t.has(group) {
		t.given = false
		t.set(syscall.Getpgrp())
	}
}

// reclaim puts this process's group into the foreground if the group that is there has ended. A shell
// with job control takes the terminal by itself, and doesn't return it if it is killed.
func (t *terminal) reclaim() {
	group := t.group()
	if group > 1 && syscall.Kill(-group, 0) == syscall.ESRCH {
		t.set(syscall.Getpgrp())
	}
}

func (t *terminal) set(group int) {
	// SIGTTOU would stop a background process here. Go can't restore the signal, but
	// no process is started later that could inherit it.
	signal.Ignore(syscall.SIGTTOU)
	unix.IoctlSetPointerInt(t.fd, unix.TIOCSPGRP, group)
}
