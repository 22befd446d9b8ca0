package job

import "time"

// schedule decides when the job gets SIGTERM and SIGKILL. It reads no clock and sends nothing. Run and
// the guard each follow one, so the job ends in time for as long as either of them works.
type schedule struct {
	grace   time.Duration
	endAt   time.Time // of --max-hold; zero if there is none, or if it has been handled
	expires time.Time // the lease
	termAt  time.Time // unless the lease is renewed; no command starts after this
	killAt  time.Time // early enough for the processes to die within the lease

	lost   bool // the lock's context has ended
	ending bool // the job has been told to end, so no renewal moves killAt
	killed bool
}

// duty is what a schedule asks for.
type duty int

const (
	nothingDue duty = iota
	holdIsOver
	termDue
	killDue // also without a SIGTERM before, if the caller comes late
)

// follow takes note of the lease's end, which a renewal may have moved either way.
func (s *schedule) follow(expires time.Time) {
	if !s.ending {
		s.expires = expires
		s.termAt = expires.Add(-s.grace)
		s.killAt = expires.Add(-min(s.grace/4, 200*time.Millisecond))
	}
}

// forGuard returns the guard's schedule. Its SIGTERM is later, so the guard acts only if Run has not.
func (s *schedule) forGuard() schedule {
	return schedule{grace: s.grace, termAt: s.termAt.Add(s.grace / 4), killAt: s.killAt}
}

func (s *schedule) due(now time.Time) duty {
	switch {
	case s.killed:
	case !now.Before(s.killAt):
		return killDue
	case s.ending:
	case s.lost || !now.Before(s.termAt):
		return termDue
	case !s.endAt.IsZero() && !now.Before(s.endAt):
		return holdIsOver
	}
	return nothingDue
}

// wait returns how long the caller may sleep after it has done what was due.
func (s *schedule) wait(now time.Time, most time.Duration) time.Duration {
	next := s.termAt
	switch {
	case s.killed:
		return most
	case s.ending:
		next = s.killAt
	case !s.endAt.IsZero() && s.endAt.Before(next):
		next = s.endAt
	}
	return min(most, max(next.Sub(now), time.Millisecond))
}

// graceEnd returns the time for the SIGKILL that follows a SIGTERM of now: after the grace period, but within
// the lease. That holds after a soft break too. Only a lease that is already over has nobody left to keep out.
func (s *schedule) graceEnd(now time.Time) time.Time {
	end := now.Add(s.grace)
	isOver := s.lost && !now.Before(s.expires)
	if isOver || end.Before(s.killAt) {
		return end
	}
	return s.killAt
}

// beginEnding takes note that the job has been told to end.
func (s *schedule) beginEnding(killAt time.Time) { s.ending, s.killAt = true, killAt }

// runDied makes the guard's SIGTERM due, because nobody renews the lease any more.
func (s *schedule) runDied(now time.Time) { s.termAt, s.killAt = now, s.graceEnd(now) }

// MaxGrace returns the longest grace period for a lease. The other half is for
// renewing it.
func MaxGrace(lease time.Duration) time.Duration { return lease / 2 }

// DefaultGrace is a third of the lease, at most 10 s. Renewal begins after the
// first third, which leaves a third for a failover.
func DefaultGrace(lease time.Duration) time.Duration { return min(lease/3, 10*time.Second) }

// lookEvery is how often Run looks whether the lease was renewed.
func lookEvery(lease time.Duration) time.Duration {
	return min(max(lease/20, 5*time.Millisecond), 2*time.Second)
}
