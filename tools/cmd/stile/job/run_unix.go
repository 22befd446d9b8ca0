//go:build unix

package job

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Supported reports whether commands can be run on this system.
const Supported = true

// Run runs the command while the lease lasts, and returns when it has ended. The
// process must have no other children, because Run reaps them all.
func Run(c Command, lease Lease, o Options) (Outcome, error) {
	r := &run{lease: lease, o: o, held: lease.Context(), tty: openTerminal(), child: -1, continued: make(chan os.Signal, 1)}
	r.passedAt = map[syscall.Signal]time.Time{}
	r.sentToGroup = map[syscall.Signal]bool{}
	defer r.tty.close()
	if !time.Now().Before(scheduleOf(lease.Expires(), o.Grace).term) || r.held.Err() != nil {
		return r.out, ErrTooLate
	}
	r.job = newMembers()
	r.job.mark = newMark()
	if becomeSubreaper() {
		r.job.adopter = os.Getpid()
	}
	children := make(chan os.Signal, 1)
	signal.Notify(children, syscall.SIGCHLD)
	defer signal.Stop(children)
	var err error
	r.stop, err = newStopRight()
	if err != nil {
		return r.out, fmt.Errorf("can't start the command's watchdog: %w", err)
	}
	defer r.stop.close()
	if r.guard, err = startGuard(o.Release, r.stop); err != nil {
		return r.out, fmt.Errorf("can't start the command's watchdog: %w", err)
	}
	defer r.guard.kill()

	r.shareGroup(c)
	defer func() { r.witness.close() }()
	if r.tty.mine() {
		defer r.tty.reclaim()
	}
	defer r.tty.take()
	attr := &syscall.ProcAttr{Env: append(slices.Clip(c.Env), r.job.mark), Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Setpgid: !r.sharesGroup()}}
	if !r.sharesGroup() && r.tty.interactive() {
		attr.Sys.Foreground, attr.Sys.Ctty = true, r.tty.fd
	} else if r.tty != nil && !r.sharesGroup() {
		r.callersWitness = startWitness(syscall.Getpgrp(), r.job.mark)
		defer r.callersWitness.close()
	}
	child, starter, err := startWaiting(c, attr)
	if err != nil {
		return r.out, &StartError{c.Path, err}
	}
	r.child = child
	if r.tty != nil && !r.sharesGroup() {
		r.witness = startWitness(child, r.job.mark)
		if r.witness != nil {
			r.job.witness = r.witness.pid
		}
	}
	err = r.job.begin(child)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		o.Warn("warning: only the command's own process group is supervised, because the process table can't be read: %v", err)
	}
	err = r.stop.signalAtClose(r.job.commandTarget())
	if err != nil {
		o.Warn("warning: nothing ends the command if both stile and its watchdog are killed: %v", err)
	}
	s := scheduleOf(lease.Expires(), o.Grace)
	if !r.guard.leaseEnds(r.job, s, o.Grace) {
		starter.giveUp(child)
		return r.out, errors.New("the command's watchdog has ended")
	}
	if !time.Now().Before(s.term) || r.held.Err() != nil {
		starter.giveUp(child)
		return r.out, ErrTooLate
	}
	notify(o.Signals, syscall.SIGTSTP, syscall.SIGWINCH)
	signal.Notify(r.continued, syscall.SIGCONT)
	defer signal.Stop(r.continued)
	r.passEarlySignals()
	executed := starter.goOn()
	r.loop(children)
	if r.guard.finish() {
		r.out.Lost = true
	}
	if err := <-executed; err != nil {
		return r.out, &StartError{c.Path, err}
	}
	return r.out, nil
}

// notify is signal.Notify for the signals that are not ignored.
func notify(to chan os.Signal, signals ...os.Signal) {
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
	for _, s := range hidden {
		notify(to, s)
	}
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
func Ends(s os.Signal) bool {
	switch s {
	case syscall.SIGTSTP, syscall.SIGWINCH:
		return false
	}
	return true
}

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

type run struct {
	lease Lease
	held  context.Context
	o     Options
	tty   *terminal
	guard *guard
	child int // the command
	job   *members
	stop  *stopRight
	left  leftovers
	out   Outcome

	witness        *witness // in the command's group; nil without a terminal
	callersWitness *witness // in the caller's group, if that keeps the terminal while the command has its own

	// continued is the only channel for SIGCONT, so the command is resumed exactly
	// once. A second resume could undo the user's next Ctrl+Z.
	continued chan os.Signal

	lost        bool // the lock's context has ended
	exited      bool // the command itself
	ending      bool // SIGKILL follows at killAt
	hadSIGTERM  bool // the whole job
	askedToStop bool // by a signal that Run has sent
	killAt      time.Time
	killed      bool
	said        string // the latest warning about a command that can't be ended
	lookedAt    time.Time
	passedAt    map[syscall.Signal]time.Time
	sentToGroup map[syscall.Signal]bool // of the command, so its witness tells nothing about them
}

// pollEvery is how often Run checks for leftover processes. Not all of them are
// its children, so SIGCHLD is not enough.
const pollEvery = 20 * time.Millisecond

// loop goes on until the command, and what it left behind, has ended.
func (r *run) loop(children <-chan os.Signal) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	held := r.held.Done()
	r.lookedAt = time.Now()
	searches := time.NewTicker(r.searchEvery())
	defer searches.Stop()
	for {
		r.reap()
		if r.exited {
			if r.over() {
				return
			}
			timer.Reset(pollEvery)
		}
		var got os.Signal
		lost, due, continued := false, false, false
		select {
		case <-children:
			continue
		case <-searches.C:
			r.reap()
			if !r.exited || r.left.settled {
				r.job.findDaemons()
				r.guard.pin(r.job.pin(time.Now()))
			}
			continue
		case <-r.witness.woken():
			r.followGroup()
			continue
		case got = <-r.o.Signals:
		case <-r.continued:
			continued = true
		case <-held:
			held, lost, r.lost = nil, true, true
		case <-timer.C:
			due = true
		}
		// This process may have been stopped. If the command exited meanwhile, don't
		// signal it or warn.
		r.reap()
		if r.exited && !r.left.awaitsDaemons && !r.job.live() {
			return
		}
		switch {
		case got != nil:
			r.receive(got.(syscall.Signal))
		case continued:
			r.resume()
		case lost && time.Now().Before(r.lease.Expires()):
			r.end("the servers do not know the lock any more: it was force-released, or lost in a failover or a network partition")
			timer.Reset(0) // SIGKILL may be due before the next look
		case lost:
			r.end(r.withLength("the lease has ended"))
		case due:
			timer.Reset(r.look())
		}
	}
}

// look compares the lease with the clock, does what is due, and says when to
// look again.
func (r *run) look() time.Duration {
	now := time.Now()
	every := lookEvery(r.o.Lease)
	late := now.Sub(r.lookedAt) > 2*every+time.Second
	s := scheduleOf(r.lease.Expires(), r.o.Grace)
	if late && !r.ending && !now.Before(s.term) {
		// This process was stopped. There may still be time to renew the lease.
		r.renew()
		now = time.Now()
		s = scheduleOf(r.lease.Expires(), r.o.Grace)
	}
	r.lookedAt = now
	switch {
	case r.killed:
	case r.ending && !now.Before(r.killAt):
		r.pinJob()
		r.job.kill()
		r.killed = true
	case r.ending:
	case !r.lost && now.Before(s.term):
		if !r.exited {
			r.said = ""
		}
		if !r.o.EndAt.IsZero() && !now.Before(r.o.EndAt) && !r.out.TimeUp {
			r.timeUp(now)
		}
	case !r.exited && r.foreign():
		r.letRun(r.withLength("the lease could not be renewed"))
		return every
	case !now.Before(s.kill):
		r.out.Lost = true
		r.o.Warn("%s: the command is killed", r.withLength("the lease has ended and could not be renewed"))
		r.ending, r.killed, r.killAt = true, true, now
		r.pinJob()
		r.job.kill()
		r.o.NotRenewed()
	default:
		r.end(r.withLength("the lease could not be renewed"))
		r.o.NotRenewed()
	}
	if r.ending {
		r.guard.ending(r.killAt)
		return min(every, max(r.killAt.Sub(now), time.Millisecond))
	}
	r.guard.leaseEnds(r.job, s, r.o.Grace)
	next := s.term
	if !r.o.EndAt.IsZero() && !r.out.TimeUp && r.o.EndAt.Before(next) {
		next = r.o.EndAt
	}
	return min(every, max(next.Sub(now), time.Millisecond))
}

// withLength names the lease, so that a user sees whether it was too short (SPEC.md 13.33).
func (r *run) withLength(why string) string {
	return why + " (--lease is " + r.o.Lease.String() + ")"
}

// timeUp ends a command that has run until EndAt.
func (r *run) timeUp(now time.Time) {
	r.out.TimeUp = true
	if r.foreign() {
		r.o.Warn("--max-hold is over, and the command can't be ended, as it runs as another user (by sudo?): it keeps running and holds the lock. To end it: sudo kill -- %s", r.job.killArgs())
		return
	}
	r.killAt = killAfter(now, r.lease.Expires(), r.o.Grace)
	r.announce("--max-hold is over", now)
	r.terminate()
}

// end makes the job end, because the lock is lost or about to be.
func (r *run) end(why string) {
	if !r.ending && !r.exited && r.foreign() {
		r.letRun(why)
		return
	}
	r.out.Lost = true
	if r.ending {
		return
	}
	now := time.Now()
	r.killAt = killAfter(now, r.lease.Expires(), r.o.Grace)
	// After a soft break, the rest of the lease still keeps the next holder out.
	if r.held.Err() != nil && !now.Before(r.lease.Expires()) {
		r.killAt = now.Add(r.o.Grace) // the lease is already over
	}
	if !r.exited {
		r.announce(why, now)
	}
	r.terminate()
}

// announce tells the user what terminate is about to do.
func (r *run) announce(why string, now time.Time) {
	action := "sending SIGTERM to the command, and SIGKILL"
	if r.hadSIGTERM {
		action = "the command has had SIGTERM, and gets SIGKILL"
	}
	r.o.Warn("%s: %s in %v", why, action, r.killAt.Sub(now).Round(time.Millisecond))
}

// letRun handles a command that must end but can't be signalled. It warns the
// user, and renewal continues.
func (r *run) letRun(why string) {
	text := "the lock is lost if no server renews the lease until " + r.lease.Expires().Format(time.TimeOnly)
	if r.lost {
		r.out.Lost = true
		text = "it keeps running WITHOUT the lock"
	}
	if text != r.said {
		r.said = text
		r.o.Warn("%s, and the command can't be ended, as it runs as another user (by sudo?): %s. To end it: sudo kill -- %s", why, text, r.job.killArgs())
		if !r.lost {
			r.o.NotRenewed()
		}
	}
	r.guard.ending(time.Now().Add(r.o.Grace)) // the guard can't signal the command either
}

// sameSignal is the time within which two requests to stop count as one. timeout(1) signals both
// its child and the child's group.
const sameSignal = 100 * time.Millisecond

// pass hands a signal on to the job.
func (r *run) pass(s syscall.Signal, to reach) {
	r.sentToGroup[s] = r.sentToGroup[s] || to == wholeJob
	if !Ends(s) {
		_ = r.job.signalIn(to, s) // only a signal that should end the job is worth a warning
		return
	}
	isStop := s == syscall.SIGTERM || s == syscall.SIGINT
	if isStop && time.Since(r.passedAt[s]) < sameSignal {
		return
	}
	r.pinJob()
	r.askedToStop = r.askedToStop || isStop
	r.left.skipsDaemons = r.exited
	if s == syscall.SIGTERM {
		r.stop.take()
		r.hadSIGTERM = true
	}
	err := r.job.ask(to, s)
	r.passedAt[s] = time.Now()
	if to == wholeJob && (err == syscall.EPERM || r.foreign()) {
		name := unix.SignalName(s)
		r.o.Warn("%s can't be passed on to the command, as it runs as another user (by sudo?): it keeps running and holds the lock. To end it: sudo kill -s %s -- %s", name, strings.TrimPrefix(name, "SIG"), r.job.killArgs())
	}
}

// foreign is members.foreign, but disregards a witness in the command's own group.
func (r *run) foreign() bool {
	if r.job.witness != 0 {
		return syscall.Kill(r.child, 0) == syscall.EPERM
	}
	return r.job.foreign()
}

// pinJob comes before a signal that may end the job.
func (r *run) pinJob() { r.guard.pin(r.job.pinPresent()) }

// terminate sends SIGTERM, unless the job has had it. From now on killAt counts.
func (r *run) terminate() {
	r.ending = true
	r.askedToStop = true
	r.pinJob()
	r.guard.ending(r.killAt)
	switch {
	case r.stop.take():
		_ = r.job.ask(wholeJob, syscall.SIGTERM) // the callers report a job of another user
	case r.left.sparesReaders() && !r.hadSIGTERM:
		readers, _ := r.job.splitReaders(r.left.isReader())
		signalEach(r.job.withoutInnerJobs(readers), syscall.SIGTERM)
	}
	r.hadSIGTERM = true
	r.signal(syscall.SIGCONT) // a stopped process can't handle SIGTERM
}

// over reports whether nothing is left to wait for once the command itself
// has ended.
func (r *run) over() bool {
	if r.job.live() && (r.ending || r.o.Leftover != LeaveThem) && !r.settle() {
		return false
	}
	switch {
	case !r.job.live():
		return !r.awaitsDaemons()
	case (r.ending || r.o.Leftover != LeaveThem) && r.foreign():
		text := "the lock is held until they have ended"
		if r.lost {
			text = "they keep running WITHOUT the lock"
		}
		if text != r.said {
			r.said = text
			r.o.Warn("the command has ended and left processes of another user behind (by sudo?), which can't be ended: %s. To end them: sudo kill -- %s", text, r.job.killArgs())
		}
		// After a soft break, a release would let the next holder in beside them.
		return r.lost && !time.Now().Before(r.lease.Expires())
	case r.ending && r.killed && time.Since(r.killAt) > time.Second:
		r.o.Warn("processes of the command can't be killed; releasing the lock anyway")
		return true
	case r.killed:
		r.signal(syscall.SIGKILL) // a process may have made a new group meanwhile
	case r.ending:
	case r.o.Leftover == LeaveThem:
		return true
	case r.o.Leftover == EndThem:
		return r.endLeftovers() && !r.awaitsDaemons()
	}
	return false
}

// reap takes note of all children that have ended or stopped.
func (r *run) reap() {
	newGuard := false
	for {
		var ws syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &ws, syscall.WNOHANG|syscall.WUNTRACED, nil)
		if err == syscall.EINTR {
			continue
		}
		switch {
		case err != nil || pid <= 0:
			if r.exited {
				r.dismissWitness()
			}
			if newGuard && !r.exited {
				r.look() // sends the schedule to the new guard
			}
			return
		case pid == r.guard.pid && !ws.Stopped():
			r.guard.again(ws)
			newGuard = true
		case pid != r.child: // an orphaned child of the command
		case ws.Stopped():
			r.stopped(ws.StopSignal())
		default:
			r.commandEnded(ws)
		}
	}
}

func (r *run) signal(s syscall.Signal) error { return r.job.signal(s) }

// stopped follows the command when job control has stopped it: the shell has
// to see this process stop.
func (r *run) stopped(s syscall.Signal) {
	if r.tty == nil || r.exited || r.ending {
		return
	}
	wants := s == syscall.SIGTTIN || s == syscall.SIGTTOU
	switch {
	case r.sharesGroup() && s != syscall.SIGTSTP:
		return // this process doesn't catch the others, so it stops if they were sent to the group
	case wants && r.tty.mine():
		r.tty.give(r.child)
		syscall.Kill(-r.child, syscall.SIGCONT)
		return
	case s == syscall.SIGSTOP && r.tty.group() != r.child:
		return // only the command was stopped, so keep the lock
	}
	r.stopWithJob(s)
}

// stopWithJob stops the rest of the job and this process, and returns when they go on.
func (r *run) stopWithJob(s syscall.Signal) {
	r.job.stopOthers()
	r.tty.take()
	target := 0 // the caller's group
	if r.sharesGroup() {
		r.catchUp()
		target = os.Getpid() // the terminal has told the others
	}
	stopSelf(target, s, r.continued)
	r.resume()
}

// resume goes on after a stop, if the lock is still held.
func (r *run) resume() {
	to := wholeJob
	if r.reachedGroup(syscall.SIGCONT) {
		to = otherGroups
	}
	if r.ending {
		return
	}
	r.renew()
	if !time.Now().Before(scheduleOf(r.lease.Expires(), r.o.Grace).term) || r.held.Err() != nil {
		r.look()
		return
	}
	if !r.sharesGroup() && r.tty.interactive() {
		r.tty.give(r.child)
	}
	r.job.signalIn(to, syscall.SIGCONT)
}

// renew renews the lease now, if there is still time.
func (r *run) renew() {
	left := time.Until(scheduleOf(r.lease.Expires(), r.o.Grace).kill)
	if left <= 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), min(left, 5*time.Second))
	defer cancel()
	r.lease.Keep(ctx, r.o.Lease) // the result shows in Expires
}
