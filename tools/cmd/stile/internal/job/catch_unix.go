//go:build unix

package job

import (
	"os"
	"os/signal"
	"syscall"
	"time"
)

// notify is signal.Notify for the signals that are not ignored.
func notify(to chan os.Signal, signals ...syscall.Signal) {
	for _, s := range signals {
		if !signal.Ignored(s) {
			signal.Notify(to, s)
		}
	}
}

// Catch delivers the terminating signals to the channel. Signals that the program
// inherited as ignored (nohup, trap) stay ignored, also for the command.
func Catch(to chan os.Signal) {
	for _, s := range hidden {
		if wasIgnored(s) {
			signal.Ignore(s)
		}
	}
	notify(to, syscall.SIGHUP, syscall.SIGINT)
	notify(interrupts, syscall.SIGINT)
	notify(to, hidden...)
}

// interrupts keeps a SIGINT for GotControlC.
var interrupts = make(chan os.Signal, 1)

func forgetInterrupt() {
	signal.Stop(interrupts) // waits for a delivery that is under way
	interrupts = make(chan os.Signal, 1)
	notify(interrupts, syscall.SIGINT)
}

// GotControlC reports whether this process was in a terminal's foreground for a SIGINT, at any time after Catch.
func GotControlC() bool {
	if len(interrupts) == 0 {
		return false
	}
	tty := openTerminal()
	defer tty.close()
	return tty.mine()
}

// hidden lists the signals whose inherited state Go's runtime doesn't report.
var hidden = []syscall.Signal{syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM}

// Ends reports whether a signal terminates a process by default.
func Ends(s os.Signal) bool { return s != syscall.SIGTSTP && s != syscall.SIGWINCH }

// Interrupt ends this process, or its whole group, with SIGINT. A calling script
// then stops, which an exit status would not achieve. Interrupt returns if SIGINT
// is ignored, or in the first process of a container, which no signal of its own can end.
func Interrupt(group bool) {
	if os.Getpid() == 1 {
		return
	}
	signal.Reset(syscall.SIGINT)
	to := os.Getpid()
	if group {
		to = 0
	}
	if syscall.Kill(to, syscall.SIGINT) == nil && !signal.Ignored(syscall.SIGINT) {
		time.Sleep(time.Second) // wait for the signal
	}
}

// Status is the exit status of a program that a signal ends.
func Status(s os.Signal) int { return 128 + int(s.(syscall.Signal)) }
