package client

import (
	"context"
	"time"
)

// Most locks are released long before their first renewal, and so need no goroutine and no timer.
// They wait in one list. When the first of them is due, a sweep starts the renewal of all.

// sweep has the locks that are to be renewed, and whose renewal has not started. Guarded by Client.mu.
type sweep struct {
	locks []*Lock
	timer *time.Timer
	at    time.Time // when the timer fires; zero if it is not set
}

// renewal is the goroutine that renews one lock.
type renewal struct {
	stop context.CancelFunc
	done chan struct{}
}

// renewLater has a lock renewed until it ends, or until stopRenewal.
func (l *Lock) renewLater() {
	if l.state != lockHeld || l.sweepPlace > 0 || l.renewal != nil {
		return
	}
	c, s := l.c, &l.c.sweep
	s.locks = append(s.locks, l)
	l.sweepPlace = len(s.locks)
	due := l.renewalDue()
	if !s.at.IsZero() && !due.Before(s.at) {
		return
	}
	if s.at = due; s.timer != nil {
		s.timer.Reset(time.Until(due))
		return
	}
	s.timer = time.AfterFunc(time.Until(due), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for s.at = (time.Time{}); len(s.locks) > 0; {
			s.locks[0].startRenewal()
		}
	})
}

// leaveSweep reports whether the lock was waiting for the sweep.
func (l *Lock) leaveSweep() bool {
	if l.sweepPlace == 0 {
		return false
	}
	s := &l.c.sweep
	end := len(s.locks) - 1
	last := s.locks[end]
	s.locks[l.sweepPlace-1], last.sweepPlace = last, l.sweepPlace
	s.locks[end] = nil
	s.locks = s.locks[:end]
	l.sweepPlace = 0
	return true
}

// startRenewal gives a lock that waits for the sweep its goroutine, and with that its timers.
func (l *Lock) startRenewal() {
	if !l.leaveSweep() {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	done, now := make(chan struct{}), make(chan struct{}, 1)
	l.renewal, l.renewNow = &renewal{stop, done}, now
	go func() {
		defer close(done)
		l.renew(ctx, now)
	}()
}

// stopRenewal returns when no renewal can be sent any more. It locks Client.mu itself.
func (l *Lock) stopRenewal() {
	l.c.mu.Lock()
	l.leaveSweep()
	r := l.renewal
	l.renewal = nil
	l.c.mu.Unlock()
	if r != nil {
		r.stop()
		<-r.done
	}
}
