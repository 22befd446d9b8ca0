package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/protocol"
)

// onceWait is how long RunOnce waits for a key that is held. It covers what the
// clocks and the starts of machines differ by.
const onceWait = 5 * time.Second

// restartPause is the time between two looks at the key while the servers may be restarting.
const restartPause = 250 * time.Millisecond

// leastMaximum is the least that any server has as its longest lease.
const leastMaximum = 60 * time.Second

// OnceResult tells what [Client.RunOnce] did. Without an error, exactly one of Ran,
// Skipped and Busy is set.
type OnceResult struct {
	// Ran: fn was called here.
	Ran bool
	// Skipped: the job is recorded as done in this period, by the client whose [Name]
	// is By, at At. The period ends at Until.
	Skipped   bool
	By        string
	At, Until time.Time
	// Busy: the key is held without such a record. Another machine runs the job now,
	// or it has run with a client or with servers that keep no records.
	Busy bool
}

// RunOnce calls fn on one machine per period, however many call it with the same
// key: a cron job that every machine starts runs on one of them.
//
//	result, err := c.RunOnce(ctx, "reports", client.Hour(time.UTC), func(ctx context.Context, lock *client.Lock) error {
//		return sendReports(ctx, lock.Token()) // ctx is cancelled if the lock is lost
//	})
//
// fn runs with the key held and its lease renewed, as in [Client.Do]. When it
// succeeds, the servers keep a record on the key until the period is over, also when
// this program ends before. When fn fails, panics, or its machine dies, the key is
// free at once or at the end of the lease, and the next that calls tries. That is
// also so if ctx has ended when fn returns: fn may have done half of its work, and
// the call fails with the context's error.
//
// The record has times of the wall clock, so the machines' clocks must agree within 5
// seconds. If a record shows a clock that is over 30 seconds ahead of this one, the [Logger]
// gets a warning with the attribute clock_offset. If the key has the record of a
// longer period, the error is [ErrInvalid], and has the command that ends that record.
//
// A call that finds the record of its period returns at once, as skipped. A call that finds another
// holder waits for 5 seconds, and runs fn if that holder fails meanwhile. Otherwise it returns as
// skipped or busy, without an error. It says busy only when the holder has renewed its lease, or after 60
// seconds, so that it takes over from a dead holder. [Wait] replaces both times, but the wait is never longer
// than half of what is left of the period. With [Every], the call also waits for a record that ends
// within the wait, so that a job is not skipped because it starts a little early.
//
// A period can be up to 372 days long. An account's max-lease limits it too. So does the
// servers' --max-lease with [Share], and below cluster version 5.
// A longer period is refused with [ErrInvalid], and fn isn't called.
// To find that out, the client briefly acquires key + "#max" as a reader.
//
// fn succeeds once per period, unless its machine dies or loses the lock before the
// record is made. Without quorum mode, the other side of a network partition doesn't
// have the record. In async mode, a failover or a restart of all servers can lose
// the record too. What must not happen twice needs the token: have
// whatever fn writes to refuse a lower one, and keep there what is done.
//
// With [Share], fn runs once for each permit. Then, and with servers without the profile
// "value", there is no record: the key stays held for the rest of the period, which a
// time without an active server extends.
//
// The errors are those of [Client.Do], and [ErrNotRecorded]: the work is done, and another
// machine may repeat it within the period. The call sends the record until the lease ends,
// also after ctx has ended. If fn releases its own lock, the period stays open, with a warning.
func (c *Client) RunOnce(ctx context.Context, key string, period Period, fn func(ctx context.Context, lock *Lock) error, opts ...AcquireOption) (result OnceResult, err error) {
	key = strings.Clone(key) // errors and log lines outlive the call
	called := time.Now()
	o := once{c: c, key: key, period: period, called: called, start: called, until: period.End(called)}
	o.params = c.paramsOf(opts)
	o.AwaitsServer = true  // or the next look could take the grant of a cancelled request for another holder
	o.exact = o.Share == 0 // a record would stop the other holders of a share
	err = cmp.Or(period.check(), o.check())
	if err != nil {
		return result, &Error{Op: "once", Key: key, Outcome: DidNotHappen, Err: err}
	}
	half := o.until.Sub(called) / 2
	if !o.hasWait {
		o.Wait = onceWait
		o.life.giveUpAt = called.Add(min(extraWaitsLast, half))
	}
	if o.Wait == 0 || o.Wait > half {
		o.Wait = half
	}
	o.waitEnds = called.Add(max(o.Wait, 0))
	if o.horizon = o.waitEnds; period.aligned() {
		o.horizon = called.Add(clocksAgree)
	}
	l, result, err := o.decide(ctx)
	if l == nil {
		return result, err
	}
	o.planPeriod(c.driver.TimeOf(l.grant.GrantedAt()))
	result.Ran, err = o.run(ctx, l, fn)
	return result, err
}

// once is one call of RunOnce (SPEC.md 13.23).
type once struct {
	c      *Client
	key    string
	period Period
	params
	called   time.Time
	logged   bool      // who is in its way
	start    time.Time // of a period that is a duration
	until    time.Time // the end of its period
	horizon  time.Time // a record that ends later is of its period
	waitEnds time.Time
	exact    bool // it decides by a record
	warned   bool // of a clock
	// sawOwnLock says that the holder at the last look was a lock that this client has released.
	sawOwnLock bool
	life       signOfLife
}

// planPeriod sets the end of the period when the key is granted. An aligned period is computed anew,
// because the record of a machine whose clock is ahead ends early. A wait must not shorten a
// duration, and the time that a grant takes must not add up over the periods.
func (o *once) planPeriod(granted time.Time) {
	if o.period.aligned() {
		o.until = o.period.End(time.Now())
		return
	}
	o.until = o.period.End(later(o.start, granted.Add(-min(o.period.every/100, time.Second))))
}

// decide returns the lock if the job is to run here, or else why not.
func (o *once) decide(ctx context.Context) (*Lock, OnceResult, error) {
	hasTriedLate := false
	for unserved := false; ; {
		over := time.Until(o.waitEnds) < time.Millisecond
		if o.exact {
			result, err := o.look(ctx)
			if o.exact = !errors.Is(err, errors.ErrUnsupported); o.exact && err != nil {
				return nil, OnceResult{}, err
			}
			if result.Busy && over && !o.sawOwnLock {
				over = !o.waitForLife()
			}
			endsAsBusy := result.Busy && over
			if result.Skipped || endsAsBusy && !o.sawOwnLock {
				return nil, result, nil
			}
			// The client's own released lock never makes the key busy. An acquire follows its release (SPEC.md 13.24).
			if endsAsBusy && hasTriedLate {
				return nil, OnceResult{}, &Error{Op: "once", Key: o.key, Outcome: DidNotHappen, Err: ErrTimeout, Unserved: true}
			}
			hasTriedLate = over
		}
		switch o.Wait = time.Until(o.waitEnds); {
		case o.Wait < time.Millisecond && unserved:
			o.Wait = onceWait // a try would fail again at once while the client owes a release of the key
		case o.Wait < time.Millisecond:
			o.Wait = protocol.NoQueue
		case o.exact:
			o.Wait = min(o.Wait, onceWait)
		}
		if !o.exact {
			o.SearchFor = time.Second // this loop goes on looking
		}
		asked := time.Now()
		l, err := o.c.acquireTraced(ctx, o.key, o.params)
		e, _ := errors.AsType[*Error](err)
		if e == nil || e.Err != ErrTimeout {
			return l, OnceResult{}, err
		}
		// The wait for an answer counts towards RetryFor, or a server that ignores the call would get that time twice.
		hasUsedRetryFor := o.Wait < o.c.cfg.retryFor && time.Since(asked) >= o.c.cfg.retryFor
		switch unserved = e.Unserved; {
		case o.exact:
		case unserved && (hasUsedRetryFor || time.Since(o.waitEnds) >= o.c.cfg.retryFor):
			return nil, OnceResult{}, err
		case !unserved && (o.Wait < 0 || o.Wait > machine.MaxHeld && len(e.Addrs) == 0 && !time.Now().Before(o.waitEnds)):
			// Any other T may be that of a node that only holds requests (SPEC.md 12.3).
			return nil, OnceResult{Busy: true}, nil
		}
	}
}

// waitForLife makes the wait longer if the holder may be dead, and reports whether it has.
func (o *once) waitForLife() bool {
	wait, waits := o.life.nextWait()
	if waits {
		o.waitEnds = time.Now().Add(wait)
		o.logged = true // a living holder causes this wait too, so it is no long wait
	}
	return waits
}

// look tells whether the key has the record of this period, or another holder. It removes
// the record of an earlier period, whose lease an outage may have extended.
func (o *once) look(ctx context.Context) (OnceResult, error) {
	for {
		asked := time.Now()
		h, named, err := o.c.who(ctx, o.key, 0, protocol.NoQueue)
		if errors.Is(err, ErrNoConnection) && o.awaitsRestart(ctx) {
			o.c.pause(ctx, restartPause)
			continue
		}
		if h == nil {
			return OnceResult{}, err
		}
		record, ok := parseRecord(h.Value)
		if !ok {
			o.life.note(h, asked)
			o.c.step(func(m *machine.Machine) { o.sawOwnLock = m.HasReleased(o.key, h.Token) })
			// Its acquires are too short to count as a long wait.
			waitsLong := time.Since(o.called) >= machine.LongWait && time.Now().Before(o.waitEnds)
			if waitsLong && named && !o.logged {
				o.logged = true
				o.c.step(func(m *machine.Machine) { m.WarnOfWait(o.key, (*machine.Holder)(h)) })
			}
			return OnceResult{Busy: true}, nil
		}
		o.checkClock(record, h.Left)
		if record.Until.After(o.horizon) {
			return record, o.checkPeriod(record, h.Token)
		}
		o.start = later(o.start, record.Until)
		o.c.pause(ctx, time.Until(record.Until))
		if ctx.Err() != nil {
			continue // who reports it
		}
		if err := o.c.Release(ctx, o.key, h.Token); err != nil && !errors.Is(err, ErrNotHeld) && !errors.Is(err, ErrUndelivered) {
			return OnceResult{}, err
		}
	}
}

// awaitsRestart reports whether the call looks again, although no server can be reached.
func (o *once) awaitsRestart(ctx context.Context) (awaits bool) {
	next := time.Now().Add(restartPause)
	deadline, hasDeadline := ctx.Deadline()
	if next.After(o.waitEnds) || hasDeadline && !next.Before(deadline) {
		return false
	}
	o.c.step(func(m *machine.Machine) { awaits = m.AwaitsRestart() })
	return awaits
}

// checkLongest refuses a period that is longer than the servers' longest record, or with a share their longest lease.
// Their answer to an acquire tells it. That is a reader's, of another key: a
// program that died right after it must not be in anybody's way.
func (c *Client) checkLongest(ctx context.Context, key string, period time.Duration, shared bool) error {
	if period <= leastMaximum {
		return nil
	}
	probe, limits := "#max", machine.RecordLimits
	if shared { // it leaves no record, so the account's max-hold applies, from which #max is exempt
		probe, limits = "#hold", "their --max-lease or the account's max-lease and max-hold"
	}
	beside := func(suffix string) string { return key[:min(len(key), protocol.MaxKey-len(suffix))] + suffix }
	began, wait := time.Now(), max(c.cfg.retryFor, onceWait)
	l, err := c.acquire(ctx, beside(probe), params{Options: machine.Options{Wait: wait, Lease: period, Share: protocol.AnyShare, IsInternal: true}})
	if errors.Is(err, errors.ErrUnsupported) {
		l, err = c.acquire(ctx, beside("#max"+rand.Text()), params{Options: machine.Options{Wait: wait, Lease: period, IsInternal: true}})
	}
	if err != nil {
		return err
	}
	c.step(func(m *machine.Machine) { m.Discard(&l.grant) })
	longest := l.Lease()
	// An answer tells what was left of the lease when it was sent.
	if longest+time.Since(began) < period-time.Millisecond {
		return &Error{Op: "once", Key: key, Outcome: DidNotHappen,
			Err: fmt.Errorf("%w: the period is %v, but the servers let a key be held for %v at most: raise %s", ErrInvalid, period, longest, limits)}
	}
	return nil
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
