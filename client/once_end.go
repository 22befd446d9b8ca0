package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
)

// run is the block of a job. It ends the lock when fn has returned or panicked.
func (o *once) run(ctx context.Context, l *Lock, fn func(ctx context.Context, lock *Lock) error) (ran bool, err error) {
	work, endWork := context.WithCancelCause(ctx)
	o.c.step(func(m *machine.Machine) {
		l.isInBlock = true
		l.attach(endWork)
		m.StartRenewal(&l.grant)
	})
	isDone := false
	l.overrun.own.Store(true)
	defer func() {
		l.overrun.own.Store(false)
		endWork(ErrReleased)
		if isDone {
			err = o.complete(l)
			return
		}
		err = joined(err, l.Release(context.Background()))
	}()
	err = o.c.checkLongest(work, o.key, o.period.needs(time.Until(o.until)), o.Share != 0)
	if err != nil {
		return false, err
	}
	err = fn(work, l)
	if err == nil && ctx.Err() != nil {
		// The job may have done half of its work (SPEC.md 13.23).
		reason := fmt.Errorf("the job was asked to stop, so it is not done: %w", contextError(ctx))
		err = &Error{Op: "once", Key: o.key, Outcome: MayHaveHappened, Err: reason}
	}
	isDone = err == nil
	return true, err
}

// complete ends the lock of a job that is done. Its caller can't give up any more: only the
// end of the lease stops the record.
func (o *once) complete(l *Lock) error {
	m := o.c.driver.Lock()
	isRevoked := m.EndJob(&l.grant)
	cause := l.grant.Cause()
	o.c.driver.Unlock()
	if isRevoked {
		return o.notRecorded(l.Release(context.Background())) // which reports the loss
	}
	left := time.Until(o.until)
	if cause == ErrReleased || left < time.Millisecond {
		err := l.Release(context.Background())
		if errors.Is(err, ErrNotHeld) {
			return o.notRecorded(err)
		}
		if cause == ErrReleased {
			o.c.warn(slog.LevelWarn, "stile: the job ran, but that is not recorded: it has released its own lock", "key", o.key)
		}
		return err
	}
	leaseEnds := l.Expires()
	e, failed := errors.AsType[*Error](o.keepForThePeriod(l, left))
	if !failed {
		return nil
	}
	if cause == nil && !time.Now().Before(leaseEnds) {
		// Programs tell an outage from a refusal by DeadlineExceeded.
		e.Err = fmt.Errorf("no server has answered in time (%w): %w", context.DeadlineExceeded, e.Err)
		o.c.step(func(m *machine.Machine) { e.Addrs = addrErrorsOf(m.Addrs()) })
	}
	return o.notRecorded(e)
}

func (o *once) keepForThePeriod(l *Lock, left time.Duration) error {
	value := fmt.Sprintf("once until=%s at=%s by=%s", o.until.UTC().Format(recordTime), time.Now().UTC().Format(recordTime), o.c.cfg.name)
	return o.c.call(context.Background(), func(m *machine.Machine, call *machine.Call) {
		if o.exact {
			m.Record(call, &l.grant, value, left)
		} else {
			m.KeepForPeriod(call, &l.grant, left)
		}
	}).Err
}

// notRecorded adds [ErrNotRecorded] to the error of a keep or a release.
func (o *once) notRecorded(err error) error {
	e := *err.(*Error)
	e.Op, e.Err = "once", fmt.Errorf("%w: %w", ErrNotRecorded, e.Err)
	return &e
}
