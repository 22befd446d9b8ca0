//go:build unix

package job

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// terminal is the controlling terminal, which Run hands to a command that has its own
// process group. On nil, all methods do nothing or return false.
type terminal struct {
	fd    int
	given bool // to the command's group
}

func openTerminal() *terminal {
	fd, err := syscall.Open("/dev/tty", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	return &terminal{fd: fd}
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

// interactive reports whether the command gets the terminal at its start. In a
// pipeline other processes may need it, so the command gets it on demand, see
// stopped.
func (t *terminal) interactive() bool {
	yes := t.mine() && term.IsTerminal(0) && term.IsTerminal(1)
	if yes {
		t.given = true
	}
	return yes
}

// give puts a group into the foreground.
func (t *terminal) give(group int) {
	if t == nil {
		return
	}
	t.given = true
	t.set(group)
}

// take puts this process's group into the foreground again, if the command
// was there.
func (t *terminal) take() {
	if t == nil || !t.given {
		return
	}
	t.given = false
	t.set(syscall.Getpgrp())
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

// notStopped is how long stopSelf waits for an effect.
const notStopped = 200 * time.Millisecond

// stopSelf stops this process, or its group, with the signal that stopped the command, and
// returns after it has consumed SIGCONT. It returns early for an orphaned group,
// which the kernel doesn't stop.
func stopSelf(target int, by syscall.Signal, continued <-chan os.Signal) {
	select {
	case <-continued: // discard an old signal
	default:
	}
	// SIGTTIN has its default action. SIGTSTP was caught, so it needs uncatch.
	s := syscall.SIGTTIN
	if by != syscall.SIGTTIN && by != syscall.SIGTTOU {
		if restore := uncatch(syscall.SIGTSTP); restore != nil {
			defer restore() // only after the signal has taken effect
			s = syscall.SIGTSTP
		}
	}
	syscall.Kill(target, s)
	for {
		began := time.Now()
		select {
		case <-continued:
			return
		case <-time.After(notStopped):
			if time.Since(began) < 2*notStopped {
				return
			}
			// It was stopped, and the signal is on its way.
		}
	}
}
