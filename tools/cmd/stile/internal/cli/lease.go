package cli

import (
	"context"
	"time"

	"github.com/stile-lock/stile/client"
)

// grantedLease is the part of a lock that cutLease needs.
type grantedLease interface {
	Lease() time.Duration
	Expires() time.Time
	Keep(ctx context.Context, lease time.Duration) error
}

// leaseByToken is the lease of a lock that stile renews without holding it.
type leaseByToken struct {
	client  *client.Client
	key     string
	token   uint64
	granted time.Duration
	expires time.Time
}

func (l *leaseByToken) Lease() time.Duration { return l.granted }
func (l *leaseByToken) Expires() time.Time   { return l.expires }

// Keep leaves the last lease in place if it fails.
func (l *leaseByToken) Keep(ctx context.Context, lease time.Duration) error {
	granted, expires, err := l.client.Keep(ctx, l.key, l.token, lease)
	if err == nil {
		l.granted = granted
		l.expires = expires
	}
	return err
}

// askAgain is the timeout of the renewal that finds out the servers' maximum
// lease.
const askAgain = 2 * time.Second

// warnIfCut warns if the servers grant a shorter lease than requested.
func (a *app) warnIfCut(lock grantedLease, asked time.Duration) {
	if most, cut := cutLease(a.ctx, lock, asked); cut {
		a.warnOfCut(most, asked)
	}
}

func (a *app) warnOfCut(most, asked time.Duration) {
	a.warn("warning: the servers grant a lease of %v at most, not the %v of --lease", most, asked)
}

// cutLease reports whether the servers limit the lease, and to how much. Call it
// right after an acquire or a keep. If the renewal fails, it reports no limit.
//
// An answer carries the remaining lease, so a short one proves nothing: the answer
// may have waited for standbys, or been repeated after a reconnect. The function
// missing accounts for the wait. A keep rules out a repeat, because its answer is
// never repeated.
func cutLease(ctx context.Context, lock grantedLease, asked time.Duration) (most time.Duration, cut bool) {
	asked = asked.Truncate(time.Millisecond)
	if !missing(lock, asked) {
		return 0, false
	}
	ctx, cancel := context.WithTimeout(ctx, askAgain)
	defer cancel()
	if err := lock.Keep(ctx, asked); err != nil {
		return 0, false
	}
	if !missing(lock, asked) {
		return 0, false
	}
	return lock.Lease(), true
}

// missing reports whether a lease is shorter than the delay of its answer can
// explain.
func missing(lock grantedLease, asked time.Duration) bool {
	granted := lock.Lease()
	counted := granted - granted/100 // the client's margin for a slow clock
	from := lock.Expires().Add(-counted)
	// Leases are rounded down to milliseconds.
	return granted+time.Since(from) < asked-time.Millisecond
}
