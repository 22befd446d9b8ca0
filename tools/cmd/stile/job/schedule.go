package job

import "time"

// schedule says when the command is ended unless the lease is renewed.
type schedule struct {
	term  time.Time // SIGTERM; no command starts after this
	guard time.Time // SIGTERM by the guard, if Run has not sent it
	kill  time.Time // SIGKILL, early enough for the process to die in time
}

func scheduleOf(expires time.Time, grace time.Duration) schedule {
	return schedule{
		term:  expires.Add(-grace),
		guard: expires.Add(-grace * 3 / 4),
		kill:  expires.Add(-killLead(grace)),
	}
}

// killLead is how long before the end of the lease SIGKILL is sent.
func killLead(grace time.Duration) time.Duration { return min(grace/4, 200*time.Millisecond) }

// killAfter returns the time for SIGKILL: after the grace period, but before the
// lease ends.
func killAfter(now, expires time.Time, grace time.Duration) time.Time {
	at := now.Add(grace)
	if last := expires.Add(-killLead(grace)); last.Before(at) {
		at = last
	}
	return at
}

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
