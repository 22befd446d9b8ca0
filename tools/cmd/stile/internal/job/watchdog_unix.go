//go:build unix

package job

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/logqueue"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/threads"
)

// watchdog is the state of the guard's process. Its schedule has times of the machine's clock.
type watchdog struct {
	schedule
	job    *members
	stop   stopRight
	stderr *logqueue.Queue

	run         int         // the pid of Run
	releaseData chan []byte // nil if Run has asked for no release
	leaseEnds   time.Time
	started     bool // the job is known
	dead        bool // Run
	status      int  // guardActed after a signal to the job
}

// Guard is the main function of the guard, see GuardArg.
func Guard(release ReleaseFunc) {
	// The guard must survive signals to the whole job.
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGPIPE, syscall.SIGUSR1, syscall.SIGUSR2)
	threads.Reserve(threads.OfWatchdog)
	w := &watchdog{job: newMembers(), stop: stopRight{stopFD, stopFD + 1}, stderr: logqueue.New(os.Stderr)}
	w.loop()
	// Run waits for the status before it releases the lock, so stderr is not flushed for it. Run reports a loss itself.
	if w.dead {
		w.releaseWhenGone(release)
		w.stderr.Flush()
	}
	os.Exit(w.status)
}

// loop goes on until Run is done, or until it has died and the job has been ended.
func (w *watchdog) loop() {
	lines := make(chan string)
	go func() {
		defer close(lines)
		for s := bufio.NewScanner(os.Stdin); s.Scan(); {
			lines <- s.Text()
		}
	}()
	searches := time.Tick(time.Second)
	// It wakes up at least every second, because timers stop while the machine sleeps.
	for wait := time.Second; ; {
		select {
		case line, more := <-lines:
			switch {
			case line == "done", !more && !w.started:
				return
			case more:
				w.read(line)
			default:
				lines = nil
				w.takeOver()
			}
		case <-time.After(wait):
		case <-searches:
			if w.started {
				w.job.follow() // if Run dies, only this search tells of an orphan that has cleared its environment
			}
		}
		if !w.started {
			continue
		}
		hasKilled := w.act()
		if w.dead && (hasKilled || !w.job.running() && !w.job.running()) { //nolint:staticcheck // one search can miss a process that forks and exits
			return
		}
		wait = w.wait(machineTime(), time.Second)
		if w.dead {
			wait = min(wait, pollEvery)
		}
	}
}

// read takes one line of Run, which is trusted to be well-formed.
func (w *watchdog) read(line string) {
	head, identity, _ := strings.Cut(line, ":")
	var kind string
	var n [3]int64
	_, _ = fmt.Sscan(head, &kind, &n[0], &n[1], &n[2]) // most lines have fewer numbers
	switch {
	case kind == "release":
		w.receiveRelease(int(n[0]))
	case kind == "pin":
		session := int(n[0])
		w.job.pinned[session] = true
		delete(w.job.daemons, session)
		delete(w.job.unrelated, session)
	case w.status == guardActed: // no late line puts SIGKILL off
	case kind == "lease":
		// That also calls an ending off, because the lease was renewed for a command that could not be signalled.
		w.schedule = schedule{termAt: time.Unix(0, n[0]), killAt: time.Unix(0, n[1]), grace: time.Duration(n[2])}
		w.leaseEnds = w.killAt
		w.started = w.started || w.job.decode(identity) == nil
	case kind == "ending":
		w.beginEnding(time.Unix(0, n[0]))
	}
}

// takeOver is called when Run has died.
func (w *watchdog) takeOver() {
	w.dead = true
	w.killed = false // the guard ends with a SIGKILL, or when nothing runs
	w.job.adopter = 0
	if w.job.shared != 0 {
		w.job.pinRecent() // a signal to the caller's group may have killed the job's wrappers together with Run
	}
	w.runDied(machineTime())
}

// act does what the schedule asks for, and reports whether that was SIGKILL.
func (w *watchdog) act() bool {
	if w.due(machineTime()) != nothingDue && !w.ending {
		w.terminate()
	}
	isInCharge := w.dead || w.status == guardActed
	if isInCharge && w.job.commandOnly && !w.job.commandRuns() {
		w.terminateLeftovers()
	}
	if w.due(machineTime()) != killDue {
		return false
	}
	w.job.pinPresent()
	w.job.kill()
	w.beginEnding(machineTime().Add(time.Second)) // repeat it for processes that were forked meanwhile
	w.killed = !w.job.wasRunning()                // a stopped Run may keep the guard for days
	return true
}

func (w *watchdog) terminate() {
	w.beginEnding(w.killAt)
	cause, action := "is not responding (was it stopped?) and its lease is about to end", "the command has had SIGTERM, and SIGKILL follows"
	if w.dead {
		cause = "was killed while its command runs"
	}
	w.job.pinPresent()
	if w.stop.take(w.job) {
		action = "sending SIGTERM to the command"
		_ = w.job.ask(wholeJob, syscall.SIGTERM) // a job of another user is reported below
	}
	_, _ = fmt.Fprintf(w.stderr, "stile: the stile process %s: %s\n", cause, action)
	if w.job.foreign() {
		_, _ = fmt.Fprintf(w.stderr, "stile: the command can't be ended, as it runs as another user (by sudo?): it keeps running WITHOUT the lock when the lease has ended. To end it: sudo kill -- %s\n", w.job.killArgs())
		return
	}
	w.status = guardActed
	_ = w.job.signal(wholeJob, syscall.SIGCONT) // a stopped process can't handle SIGTERM
}

// terminateLeftovers is called when a command has exited that alone has had SIGTERM.
func (w *watchdog) terminateLeftovers() {
	w.job.commandOnly = false
	w.job.pinPresent()
	isFirst := w.stop.take(w.job)
	if isFirst {
		_ = w.job.ask(wholeJob, syscall.SIGTERM) // there may be none
	}
}

// leastRelease is how long the guard waits for the job's end, and then for a server, even if the
// lease seems to be over. The lease may have been renewed while the job was being ended.
const leastRelease = time.Second

// receiveRelease reads in the background, because Run may be stopped while it writes.
func (w *watchdog) receiveRelease(run int) {
	w.run, w.releaseData = run, make(chan []byte, 1)
	go func() {
		data, _ := io.ReadAll(os.NewFile(releaseFD, "release")) // the ReleaseFunc refuses a part
		w.releaseData <- data
	}()
}

// releaseWhenGone releases the lock after the death of Run, when the job is gone.
func (w *watchdog) releaseWhenGone(release ReleaseFunc) {
	deadline := func() time.Time { return time.Now().Add(max(w.leaseEnds.Sub(machineTime()), leastRelease)) }
	if w.releaseData == nil || !w.job.awaitGone(w.run, deadline()) {
		return
	}
	ctx, cancel := context.WithDeadline(context.Background(), deadline())
	defer cancel()
	err := release(ctx, <-w.releaseData)
	if err != nil {
		_, _ = fmt.Fprintf(w.stderr, "stile: the watchdog could not release the lock, which becomes free at the end of its lease: %v\n", err)
	}
}

// running is live without zombies. After the death of Run, an init that doesn't reap, as in
// some containers, keeps the job's zombies for ever.
func (m *members) running() bool {
	m.search()
	return m.wasRunning()
}

// wasRunning is running at the latest search.
func (m *members) wasRunning() bool {
	ended := map[int]bool{}
	for _, p := range m.members() {
		if !p.zombie {
			return true
		}
		ended[m.targetOf(p)] = true
	}
	// The process table may hide the processes of other users.
	return slices.ContainsFunc(m.targets(wholeJob), func(target int) bool {
		return !ended[target] && syscall.Kill(target, 0) != syscall.ESRCH
	})
}

// mayRun reports to the guard whether any process runs that the command may have started. A release
// must never come early, so this also counts processes that get no signal: daemons,
// and orphans of the session whose origin is unknown. run is the pid that Run had.
func (m *members) mayRun(run int) bool {
	if m.running() {
		return true
	}
	table, err := processesOf(func(int, int) bool { return true })
	older := m.olderGroups(table)
	return err != nil || slices.ContainsFunc(table, func(p process) bool {
		if p.zombie || p.started < m.command.started {
			return false
		}
		// The guard is an orphan of Run too, and so has the same new parent as the job's orphans.
		orphan := p.parent == run || p.parent == os.Getppid()
		orphanOfJob := orphan && p.session == m.session && !older[p.group]
		return orphanOfJob || m.daemons[p.session] || m.hasMark(p.pid)
	})
}

// awaitGone reports whether the job is certainly gone before the deadline. Without a process
// table that is never certain.
func (m *members) awaitGone(run int, deadline time.Time) bool {
	const shortest = 5 * time.Millisecond
	for pause := shortest; m.session >= 0 && time.Now().Before(deadline); pause = min(pause*5/4, time.Second) {
		if !m.mayRun(run) {
			// One search can miss a process that forks and exits, or is in the middle of exec.
			time.Sleep(shortest)
			if !m.mayRun(run) {
				return true
			}
		}
		time.Sleep(pause)
	}
	return false
}

// machineTime reads a clock that Run and the guard share.
func machineTime() time.Time {
	var ts unix.Timespec
	err := unix.ClockGettime(machineClock, &ts)
	if err != nil {
		panic(err) // every system has it
	}
	return time.Unix(ts.Unix())
}
