//go:build unix

package job

import (
	"context"
	"syscall"
	"time"
)

// update brings the schedule up to date with the lease, and returns the time.
func (r *run) update() time.Time {
	r.follow(r.lease.Expires())
	return time.Now()
}

// isTooLate reports whether the job must not start, or go on after a stop.
func (r *run) isTooLate() bool {
	now := r.update()
	return !now.Before(r.termAt) || r.held.Err() != nil
}

// look does what the schedule asks for, and says when to look again.
func (r *run) look() time.Duration {
	every := lookEvery(r.o.Lease)
	wasStopped := time.Since(r.lookedAt) > 2*every+time.Second
	if wasStopped && !r.ending && r.isTooLate() {
		r.renew()
	}
	r.lookedAt = r.update()
	switch due := r.due(r.lookedAt); {
	case due == nothingDue:
		if !r.exited {
			r.said = ""
		}
	case r.ending:
		r.kill()
	case due == holdIsOver:
		r.timeUp()
	case !r.exited && r.foreign():
		r.letRun(r.withLength("the lease could not be renewed"))
		return every
	case due == killDue:
		r.out.Lost = true
		r.o.Warn("%s: the command is killed", r.withLength("the lease has ended and could not be renewed"))
		r.beginEnding(r.lookedAt)
		r.kill()
		r.o.NotRenewed()
	default:
		r.end(r.withLength("the lease could not be renewed"))
		r.o.NotRenewed()
	}
	if r.ending {
		r.guard.ending(r.killAt)
	} else {
		r.guard.leaseEnds(r.job, r.forGuard())
	}
	return r.wait(r.lookedAt, every)
}

// renew renews the lease now, if there is still time.
func (r *run) renew() {
	now := r.update()
	if now.Before(r.killAt) {
		ctx, cancel := context.WithTimeout(context.Background(), min(r.killAt.Sub(now), 5*time.Second))
		defer cancel()
		_ = r.lease.Keep(ctx, r.o.Lease) // the result shows in Expires
	}
}

// withLength names the lease, so that a user sees whether it was too short (SPEC.md 13.33).
func (r *run) withLength(why string) string { return why + " (--lease is " + r.o.Lease.String() + ")" }

// timeUp ends a command that has run until EndAt.
func (r *run) timeUp() {
	r.out.TimeUp, r.endAt = true, time.Time{}
	if r.foreign() {
		r.o.Warn("--max-hold is over, and the command can't be ended, as it runs as another user (by sudo?): it keeps running and holds the lock. To end it: sudo kill -- %s", r.job.killArgs())
		return
	}
	r.terminateFor("--max-hold is over")
}

// lose is called when the lock's context has ended.
func (r *run) lose() {
	why := "the lock can't be renewed: an operator has broken it, or it was lost in a failover or a network partition"
	if !time.Now().Before(r.lease.Expires()) {
		why = r.withLength("the lease has ended")
	}
	r.end(why)
}

// end makes the job end, because the lock is lost or about to be.
func (r *run) end(why string) {
	switch {
	case r.ending:
	case r.exited:
		r.terminate(r.graceEnd(r.update()))
	case r.foreign():
		r.letRun(why)
		return
	default:
		r.terminateFor(why)
	}
	r.out.Lost = true
}

// terminateFor is terminate with a warning.
func (r *run) terminateFor(why string) {
	action := "sending SIGTERM to the command, and SIGKILL"
	if r.hadSIGTERM {
		action = "the command has had SIGTERM, and gets SIGKILL"
	}
	now := r.update()
	r.o.Warn("%s: %s in %v", why, action, r.graceEnd(now).Sub(now).Round(time.Millisecond))
	r.terminate(r.graceEnd(now))
}

// terminate sends SIGTERM, unless the job has had it.
func (r *run) terminate(killAt time.Time) {
	r.beginEnding(killAt)
	r.askedToStop = true
	r.pinJob()
	r.guard.ending(killAt)
	switch {
	case r.stop.take(r.job):
		_ = r.job.ask(wholeJob, syscall.SIGTERM) // the callers report a job of another user
	case r.left.sparesReaders() && !r.hadSIGTERM:
		readers, _ := r.job.splitReaders(r.left.reads)
		signalEach(r.job.withoutInnerJobs(readers), syscall.SIGTERM)
	}
	r.hadSIGTERM = true
	_ = r.job.signal(wholeJob, syscall.SIGCONT) // a stopped process can't handle SIGTERM
}

func (r *run) kill() {
	r.pinJob()
	r.job.kill()
	r.killed = true
}

// pinJob comes before a signal that may end the job.
func (r *run) pinJob() { r.guard.pin(r.job.pinPresent()) }

// foreign is members.foreign, but disregards a witness in the command's own group.
func (r *run) foreign() bool {
	if r.job.witness != 0 {
		return syscall.Kill(r.child, 0) == syscall.EPERM
	}
	return r.job.foreign()
}

// letRun handles a command that must end but can't be signalled. It warns the user, and renewal continues.
func (r *run) letRun(why string) {
	text := "the lock is lost if no server renews the lease until " + r.lease.Expires().Format(time.TimeOnly)
	if r.lost {
		r.out.Lost = true
		text = "it keeps running WITHOUT the lock"
	}
	isNew := r.warnOnce(text, "%s, and the command can't be ended, as it runs as another user (by sudo?): %s. To end it: sudo kill -- %s", why, text, r.job.killArgs())
	if isNew && !r.lost {
		r.o.NotRenewed()
	}
	r.guard.ending(time.Now().Add(r.grace)) // the guard can't signal the command either
}

// warnOnce warns, unless the previous warning had the same subject. It reports whether it has warned.
func (r *run) warnOnce(subject, format string, args ...any) bool {
	isNew := subject != r.said
	if isNew {
		r.said = subject
		r.o.Warn(format, args...)
	}
	return isNew
}
