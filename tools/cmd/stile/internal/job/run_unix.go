//go:build unix

package job

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Supported reports whether commands can be run on this system.
const Supported = true

// run is the state of Run.
type run struct {
	schedule
	lease Lease
	held  context.Context
	o     Options
	tty   *terminal
	guard *guard
	child int // the command
	job   *members
	stop  stopRight
	left  leftovers
	out   Outcome

	witness        *witness // in the command's group; nil without a terminal
	callersWitness *witness // in the caller's group, if that keeps the terminal while the command has its own

	// continued is the only channel for SIGCONT, so the command is resumed exactly
	// once. A second resume could undo the user's next Ctrl+Z.
	continued chan os.Signal

	exited      bool   // the command itself
	hadSIGTERM  bool   // all that members.ask reaches
	askedToStop bool   // by a signal that Run has sent
	gotSIGTSTP  bool   // this process itself, since it was last resumed
	said        string // see warnOnce
	lookedAt    time.Time
	passedAt    map[syscall.Signal]time.Time

	warnOfTerminal sync.Once // see leaveSession

	sentToGroup   map[syscall.Signal]bool // of the command, and not yet reported by its witness
	managesGroups bool                    // the command ignores SIGTTOU, as an interactive shell and timeout(1) do
	timeoutAt     time.Time               // before it, the command is timeout(1) and sends no signal of its own; may be zero
	timeoutEnds   time.Time               // when timeout(1) signals its group; that of uutils doesn't ignore SIGTTOU; may be zero
}

// Run runs the command while the lease lasts, and returns when it has ended. The
// process must have no other children, because Run reaps them all.
func Run(c Command, lease Lease, o Options) (Outcome, error) {
	r := &run{
		schedule: schedule{grace: o.Grace, endAt: o.EndAt}, lease: lease, o: o, held: lease.Context(), tty: openTerminal(), job: newMembers(),
		continued: make(chan os.Signal, 1), passedAt: map[syscall.Signal]time.Time{}, sentToGroup: map[syscall.Signal]bool{},
	}
	defer r.tty.close()
	if r.isTooLate() {
		return r.out, ErrTooLate
	}
	r.job.mark = newMark()
	r.job.commandOnly = o.SignalCommandOnly
	if becomeSubreaper() {
		r.job.adopter = os.Getpid()
	}
	var err error
	r.stop, err = newStopRight()
	if err == nil {
		defer r.stop.close()
		r.guard = &guard{release: o.Release, stop: r.stop}
		err = r.guard.start()
	}
	if err != nil {
		return r.out, fmt.Errorf("can't start the command's watchdog: %w", err)
	}
	defer r.guard.kill()
	if r.tty.mine() {
		defer r.tty.reclaim()
	}
	defer func() { r.tty.take(r.child) }()
	starter, err := r.fork(c)
	defer func() { // unless they have been dismissed
		r.witness.close()
		r.callersWitness.close()
	}()
	if err != nil {
		return r.out, &StartError{c.Path, err}
	}
	err = r.supervise()
	if err != nil {
		starter.giveUp(r.child)
		return r.out, err
	}
	notify(o.Signals, syscall.SIGTSTP, syscall.SIGWINCH)
	signal.Notify(r.continued, syscall.SIGCONT)
	defer signal.Stop(r.continued)
	r.passEarlySignals()
	executed := starter.goOn()
	r.loop()
	r.noteSurvivors()
	r.out.Lost = r.guard.finish() || r.out.Lost
	if err := <-executed; err != nil {
		return r.out, &StartError{c.Path, err}
	}
	return r.out, nil
}

// fork starts the process that will become the command in its group, and the witnesses.
func (r *run) fork(c Command) (s starter, err error) {
	r.shareGroup(c)
	r.noteTimeout(c)
	hasOwnGroup := !r.sharesGroup()
	sys := &syscall.SysProcAttr{Setpgid: hasOwnGroup}
	if hasOwnGroup && r.tty.mayGive() {
		sys.Foreground, sys.Ctty, r.tty.given = true, r.tty.fd, true
		restore, _ := uncatch(syscall.SIGTTOU) // tmux leaves it ignored, which must not look like managesGroups
		defer restore()
	} else if hasOwnGroup && r.tty != nil {
		r.callersWitness = startWitness(syscall.Getpgrp(), r.job.mark)
	}
	r.child, s, err = startWaiting(c, &syscall.ProcAttr{Env: append(slices.Clip(c.Env), r.job.mark), Files: []uintptr{0, 1, 2}, Sys: sys})
	if err == nil && hasOwnGroup && r.tty != nil {
		r.witness = startWitness(r.child, r.job.mark)
		if r.witness != nil {
			r.job.witness = r.witness.pid
		}
	}
	return s, err
}

// supervise names the command to all that can end it. After an error the command must not run.
func (r *run) supervise() error {
	err := r.job.begin(r.child)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		r.o.Warn("warning: only the command's own process group is supervised, because the process table can't be read: %v", err)
	}
	target := -r.child
	if r.sharesGroup() || r.job.commandOnly {
		target = r.child
	}
	err = r.stop.signalAtClose(target)
	if err != nil {
		r.o.Warn("warning: nothing ends the command if both stile and its watchdog are killed: %v", err)
	}
	r.update()
	if !r.guard.leaseEnds(r.job, r.forGuard()) {
		return errors.New("the command's watchdog has ended")
	}
	if !time.Now().Before(r.termAt) || r.held.Err() != nil { // by the lease that the guard knows
		return ErrTooLate
	}
	return nil
}

// pollEvery is how often Run checks for leftover processes. Not all of them are
// its children, so SIGCHLD is not enough.
const pollEvery = 20 * time.Millisecond

// loop goes on until the command, and what it left behind, has ended.
func (r *run) loop() {
	children := make(chan os.Signal, 1)
	signal.Notify(children, syscall.SIGCHLD)
	defer signal.Stop(children)
	timer := time.NewTimer(0)
	held := r.held.Done()
	r.lookedAt = time.Now()
	searches := time.Tick(r.searchEvery())
	for {
		r.reap()
		if r.exited {
			if r.over() {
				return
			}
			timer.Reset(pollEvery)
		}
		var handle func()
		select {
		case <-children:
			continue
		case <-searches:
			r.reap()
			if !r.exited || r.left.settled {
				r.job.follow()
				r.guard.pin(r.job.pin(time.Now()))
			}
			continue
		case <-r.witness.woken():
			handle = r.followGroup
		case s := <-r.o.Signals:
			handle = func() { r.receive(s.(syscall.Signal)) }
		case <-r.continued:
			handle = r.resume
		case <-held:
			held, r.lost, handle = nil, true, r.lose
			timer.Reset(0) // SIGKILL may be due before the next look
		case <-timer.C:
			handle = func() { timer.Reset(r.look()) }
		}
		// This process may have been stopped. If the command exited meanwhile, don't signal it or warn.
		r.reap()
		if r.exited && !r.left.awaitsDaemons && !r.job.live() {
			return
		}
		handle()
	}
}

// reap takes note of all children that have ended or stopped.
func (r *run) reap() {
	if r.tty != nil && !r.exited {
		command, _ := readProcess(r.child) // this works until the command is reaped
		r.managesGroups = command.ignores(syscall.SIGTTOU)
	}
	newGuard := false
	for {
		var ws syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &ws, syscall.WNOHANG|syscall.WUNTRACED, nil)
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
			r.guard.reaped()                  // it was killed, because it doesn't exit while Run supervises
			newGuard = r.guard.start() == nil // without one, Run still ends the job
		case pid != r.child && ws.Stopped():
		case pid != r.child: // an orphan of the job, or a witness that was killed
			r.witness.noteReaped(pid)
			r.callersWitness.noteReaped(pid)
		case ws.Stopped():
			r.stopped(ws.StopSignal())
		default:
			r.commandEnded(ws)
		}
	}
}
