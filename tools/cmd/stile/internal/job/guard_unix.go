//go:build unix

package job

import (
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The guard is the watchdog process. Run sends lines to its standard input, with
// times of a machine-wide clock:
//
//	release PID                  releaseFD has Options.Release; PID is that of Run
//	lease TERM KILL GRACE: JOB   what is due unless another line comes; see members.encode
//	ending KILL                  SIGTERM was sent
//	pin SESSION                  see members.pin
//	done                         nothing is left to guard
//
// The end of the input without done means that Run has died.

// guardActed is the exit status of a guard that has sent a signal.
const guardActed = 3

// guard is Run's handle of the watchdog.
type guard struct {
	pid     int // -1 when it has ended
	in      *os.File
	last    string // the last line sent
	release []byte // Options.Release
	stop    stopRight
}

func (g *guard) start() error {
	program, err := ownProgram()
	if err != nil {
		return err
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	release, err := pipeWith(g.release)
	if err != nil {
		return err
	}
	defer release.Close()
	out, in, err := os.Pipe()
	if err != nil {
		return err
	}
	defer out.Close()
	pid, err := syscall.ForkExec(program, []string{os.Args[0], GuardArg}, &syscall.ProcAttr{
		Dir:   "/",
		Env:   append(os.Environ(), "GOMAXPROCS=1"),
		Files: []uintptr{out.Fd(), null.Fd(), 2, releaseFD: release.Fd(), stopFD: uintptr(g.stop[0]), uintptr(g.stop[1])},
		Sys:   &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		in.Close()
		return err
	}
	// A stopped guard must not block Run.
	syscall.SetNonblock(int(in.Fd()), true)
	g.pid, g.in, g.last = pid, in, ""
	if g.release != nil {
		g.tell(fmt.Sprintln("release", os.Getpid()))
	}
	return nil
}

// releaseFD is the guard's end of a pipe with Options.Release. Other processes could read its
// arguments or its environment, and its standard input takes only short lines.
const releaseFD = 3

// pipeWith returns a pipe that yields data. The writer ends when the reader has all data, or is closed.
func pipeWith(data []byte) (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	written := writeWhatFits(w, data) // the goroutine may not have its turn before Run is killed
	go func() {
		_, _ = w.Write(data[written:]) // fails only if the guard has died
		_ = w.Close()
	}()
	return r, nil
}

// writeWhatFits does not wait, because the ends of os.Pipe don't block. It returns the number of bytes written.
func writeWhatFits(pipe *os.File, data []byte) (written int) {
	raw, err := pipe.SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { written, _ = syscall.Write(int(fd), data) })
	}
	return max(written, 0)
}

// leaseEnds sends the schedule to the guard, and reports whether that succeeded.
func (g *guard) leaseEnds(job *members, s schedule) bool {
	return g.tell(fmt.Sprintf("lease %d %d %d: %s", onMachineClock(s.termAt), onMachineClock(s.killAt), s.grace, job.encode()))
}

func (g *guard) ending(killAt time.Time) { g.tell(fmt.Sprintf("ending %d\n", onMachineClock(killAt))) }

func onMachineClock(t time.Time) int64 {
	return machineTime().Add(time.Until(t)).Round(time.Millisecond).UnixNano()
}

func (g *guard) pin(sessions []int) {
	for _, session := range sessions {
		g.tell(fmt.Sprintln("pin", session))
	}
}

func (g *guard) tell(line string) bool {
	if g.pid < 0 {
		return false
	}
	if line == g.last {
		return true
	}
	// Writes this short are atomic. If the pipe is full, a later line replaces the
	// lost one.
	_, err := syscall.Write(int(g.in.Fd()), []byte(line))
	if err == nil {
		g.last = line
	}
	return err == nil
}

// reaped takes note that the guard has ended.
func (g *guard) reaped() {
	g.in.Close()
	g.pid = -1
}

// finish tells the guard to end, and reports whether it has sent a signal.
func (g *guard) finish() bool {
	if !g.tell("done\n") {
		return false
	}
	defer g.reaped()
	pid := g.pid
	late := time.AfterFunc(time.Second, func() { syscall.Kill(pid, syscall.SIGKILL) }) // it may be stopped
	defer late.Stop()
	return awaitChild(pid).ExitStatus() == guardActed
}

// kill comes before the guard's input is closed, which it would take for the death of Run, and release the lock.
func (g *guard) kill() {
	if g.pid >= 0 {
		syscall.Kill(g.pid, syscall.SIGKILL)
		awaitChild(g.pid)
		g.reaped()
	}
}

// stopRight is the right to send the job its one SIGTERM. Many programs take a second one as the
// order to stop at once. Run and the guard share a pair of sockets with one byte in each, and whoever
// reads a byte sends the signal: the first socket's to the job, and the second one's to the command alone.
// If both processes die first, the kernel sends it, see signalAtClose.
type stopRight [2]int

// stopFD is the guard's descriptor of the first socket. The second one follows.
const stopFD = releaseFD + 1

func newStopRight() (stopRight, error) {
	ends, err := socketPair()
	for _, fd := range ends {
		if err == nil {
			_, err = syscall.Write(fd, []byte{0})
		}
	}
	return ends, err
}

// take reports whether the caller is the first, and so has to send SIGTERM with job.ask.
func (s stopRight) take(job *members) bool {
	s.cancelSignalAtClose()
	fd := s[0]
	if job.commandOnly {
		fd = s[1]
	}
	n, _ := syscall.Read(fd, make([]byte, 1))
	return n == 1
}

func (s stopRight) cancelSignalAtClose() {
	for _, fd := range s {
		_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETFL, unix.O_NONBLOCK) // clears O_ASYNC; fails only for a closed descriptor
	}
}

// close gives the right up, so that the kernel sends nothing to processes that stay.
func (s stopRight) close() {
	s.cancelSignalAtClose()
	for _, fd := range s {
		_ = syscall.Close(fd) // nothing can be lost
	}
}
