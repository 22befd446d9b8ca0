//go:build unix

package job

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/logqueue"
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
	pid  int // -1 when it has ended
	in   *os.File
	last string // the last line sent
	ws   syscall.WaitStatus
	// acted means that an earlier guard has sent a signal.
	acted   bool
	release []byte // Options.Release
	stop    *stopRight
}

func startGuard(release []byte, stop *stopRight) (*guard, error) {
	g := &guard{release: release, stop: stop}
	return g, g.start()
}

func (g *guard) start() error {
	out, in, err := os.Pipe()
	if err != nil {
		return err
	}
	defer out.Close()
	program, err := ownProgram()
	if err != nil {
		in.Close()
		return err
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		in.Close()
		return err
	}
	defer null.Close()
	release, err := pipeWith(g.release)
	if err != nil {
		in.Close()
		return err
	}
	defer release.Close()
	pid, err := syscall.ForkExec(program, []string{os.Args[0], GuardArg}, &syscall.ProcAttr{
		Dir:   "/",
		Env:   append(os.Environ(), "GOMAXPROCS=1"),
		Files: []uintptr{out.Fd(), null.Fd(), 2, releaseFD: release.Fd(), stopFD: uintptr(g.stop.ends[0]), uintptr(g.stop.ends[1])},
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

// leaseEnds sends the schedule to the guard, and reports whether that succeeded.
func (g *guard) leaseEnds(job *members, s schedule, grace time.Duration) bool {
	now, clock := time.Now(), machineClock()
	at := func(t time.Time) int64 { return int64((clock + t.Sub(now)).Round(time.Millisecond)) }
	return g.tell(fmt.Sprintf("lease %d %d %d: %s", at(s.guard), at(s.kill), int64(grace), job.encode()))
}

func (g *guard) ending(killAt time.Time) {
	g.tell(fmt.Sprintf("ending %d\n", int64((machineClock() + time.Until(killAt)).Round(time.Millisecond))))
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

// again replaces a guard that has ended.
func (g *guard) again(ws syscall.WaitStatus) {
	g.in.Close()
	if ws.Exited() && ws.ExitStatus() == guardActed {
		g.acted, g.pid = true, -1 // the job is gone
		return
	}
	if g.start() != nil {
		g.pid = -1
	}
}

// finish ends the guard and reports whether it has sent a signal.
func (g *guard) finish() bool {
	if g.pid < 0 {
		return g.acted
	}
	if !g.tell("done\n") {
		// The guard would take the end of its input for the death of Run, and release the lock.
		syscall.Kill(g.pid, syscall.SIGKILL)
	}
	g.in.Close()
	for end := time.Now().Add(time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		pid, err := syscall.Wait4(g.pid, &g.ws, syscall.WNOHANG, nil)
		if pid == g.pid || err != nil && err != syscall.EINTR {
			g.pid = -1
			return g.acted || g.ws.Exited() && g.ws.ExitStatus() == guardActed
		}
	}
	g.kill()
	return g.acted
}

func (g *guard) kill() {
	if g.pid < 0 {
		return
	}
	syscall.Kill(g.pid, syscall.SIGKILL)
	syscall.Wait4(g.pid, nil, 0, nil)
	g.pid = -1
	g.in.Close()
}

// Guard is the main function of the guard, see GuardArg.
func Guard() { GuardWith(nil) }

// GuardWith is Guard for a guard that also releases the lock.
func GuardWith(release ReleaseFunc) {
	// The guard must survive signals to the whole job.
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGPIPE, syscall.SIGUSR1, syscall.SIGUSR2)
	os.Exit(guardJob(os.Stdin, logqueue.New(os.Stderr), &guardRelease{release: release}))
}

func guardJob(in io.Reader, stderr *logqueue.Queue, release *guardRelease) int {
	lines := make(chan string)
	go func() {
		defer close(lines)
		for s := bufio.NewScanner(in); s.Scan(); {
			lines <- s.Text()
		}
	}()
	var (
		job                 = newMembers()
		stop                = &stopRight{ends: [2]int{stopFD, stopFD + 1}}
		started             bool
		termAt, killAt, gce int64
		ending, dead, acted bool
	)
	status := func() int {
		if acted {
			return guardActed
		}
		return 0
	}
	timer := time.NewTimer(time.Hour)
	searches := time.NewTicker(time.Second) // each line resets the timer, and a short lease brings many
	defer searches.Stop()
	for {
		// Wake up at least every second, because timers stop while the machine sleeps.
		timer.Reset(time.Second)
		if started {
			now := int64(machineClock())
			due := termAt
			if ending {
				due = killAt
			}
			wait := min(time.Duration(due-now), time.Second)
			if dead || acted {
				if job.running() {
					wait = min(wait, pollEvery)
				} else if dead && !job.running() { // one search can miss a process that forks and exits
					release.after(job, stderr)
					stderr.Flush()
					return status()
				} else if dead {
					wait = 0
				}
			}
			timer.Reset(max(wait, time.Millisecond))
		}
		select {
		case line, more := <-lines:
			var kind string
			switch fmt.Sscan(line, &kind); {
			case kind == "done" && !dead:
				// Run waits for this status before it releases the lock, so stderr is not flushed. Run reports a loss itself.
				return status()
			case kind == "release":
				fmt.Sscan(line, &kind, &release.run)
				release.receive()
			case kind == "lease" && !acted:
				times, identity, _ := strings.Cut(line, ":")
				fmt.Sscan(times, &kind, &termAt, &killAt, &gce)
				release.leaseEnds = time.Duration(killAt)
				started = started || job.decode(identity) == nil
				ending = false // the lease was renewed for a command that could not be signalled
			case kind == "pin":
				var session int
				_, _ = fmt.Sscan(line, &kind, &session) // Run has written the line
				job.pinned[session] = true
				delete(job.daemons, session)
				delete(job.unrelated, session)
			case kind == "ending" && !acted:
				fmt.Sscan(line, &kind, &killAt)
				ending = true
			case !more && !started:
				return status() // nothing was started
			case !more:
				lines, dead = nil, true
				job.adopter = 0
				if job.shared != 0 {
					// A signal to the caller's group may have killed the job's wrappers together with Run.
					job.pin(time.Now().Add(-2 * time.Second))
				}
				if !ending {
					termAt = 0
					killAt = min(killAt, int64(machineClock())+gce)
				}
			}
		case <-timer.C:
		case <-searches.C:
			if started {
				// If Run dies, only this search tells of an orphan that has cleared its environment.
				job.findDaemons()
			}
		}
		if !started {
			continue
		}
		now := int64(machineClock())
		if !ending && now >= termAt {
			cause := "was killed while its command runs"
			if !dead {
				cause = "is not responding (was it stopped?) and its lease is about to end"
			}
			ending, acted = true, true
			job.pinPresent()
			if stop.take() {
				_, _ = fmt.Fprintf(stderr, "stile: the stile process %s: sending SIGTERM to the command\n", cause)
				_ = job.ask(wholeJob, syscall.SIGTERM) // a job of another user is reported below
			} else {
				_, _ = fmt.Fprintf(stderr, "stile: the stile process %s: the command has had SIGTERM, and SIGKILL follows\n", cause)
			}
			if job.foreign() {
				acted = false
				fmt.Fprintf(stderr, "stile: the command can't be ended, as it runs as another user (by sudo?): it keeps running WITHOUT the lock when the lease has ended. To end it: sudo kill -- %s\n", job.killArgs())
			}
			job.signal(syscall.SIGCONT)
		}
		if ending && now >= killAt {
			job.pinPresent()
			if job.kill() == nil {
				acted = acted || dead
			}
			if dead {
				release.after(job, stderr)
				stderr.Flush()
				return status()
			}
			killAt = now + int64(time.Second) // repeat it for processes that were forked meanwhile
		}
	}
}

func clock(which int32) time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(which, &ts); err != nil {
		panic(err) // every system has it
	}
	return time.Duration(ts.Nano())
}
