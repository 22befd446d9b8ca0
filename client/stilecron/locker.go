package stilecron

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/protocol"
)

// ErrLocked means that another scheduler runs the job, or has just run it. A
// [gocron.AfterLockError] listener should report all other errors.
var ErrLocked = errors.New("stilecron: the job is locked")

// leastSearch is how long a Lock looks for a server at least, so that a redirect from far away can be followed.
const leastSearch = time.Second

// neverLate is the time within which a grant counts, however short atLeast is.
const neverLate = 500 * time.Millisecond

// unlockWait is how long an Unlock waits for a server.
const unlockWait = 5 * time.Second

// Locker is a [gocron.Locker]. It renews the lease while a job runs, however
// long that takes. It reports a lost lock to the default [slog.Logger].
type Locker struct {
	locks   *client.Client
	prefix  string
	atLeast time.Duration
	opts    []client.AcquireOption
}

// NewLocker returns a Locker whose keys are prefix and the name of the job.
// Give each job its own name with [gocron.WithName]. The name is escaped by
// [url.PathEscape], not by [client.KeyOf]; if the key would be too long, its
// SHA-256 in hexadecimal takes its place.
//
// A job stays locked for atLeast from its start, even if it ends sooner. With 0,
// the Locker only keeps runs from overlapping. The servers cut atLeast to their
// --max-lease.
//
//   - For jobs at times of the clock ([gocron.CronJob], [gocron.DailyJob]), give half
//     of the shortest interval: a scheduler whose clock is late then skips the run.
//   - A [gocron.DurationJob] counts from the start of each scheduler, so each asks
//     at another time, and the job runs up to once per atLeast. Give 95 % of its
//     interval, with [gocron.WithDistributedJobLocker] if intervals differ, or use
//     an [Elector].
//
// If a machine crashes during a run, its lock ends with the lease instead, which
// [client.Lease] among opts sets.
func NewLocker(locks *client.Client, prefix string, atLeast time.Duration, opts ...client.AcquireOption) *Locker {
	search := min(max(atLeast/2, leastSearch), time.Minute)
	opts = slices.Concat(opts, []client.AcquireOption{client.AwaitAnswer(search)})
	return &Locker{locks: locks, prefix: strings.Clone(prefix), atLeast: atLeast, opts: opts}
}

// Lock locks a job without queueing. It returns [ErrLocked], or an error of
// [client.Client.TryAcquire]. It waits for a slow answer, as with [client.AwaitAnswer].
// While no server decides, it retries for half of atLeast, but a second at least and a
// minute at most, so that a failover does not make every scheduler skip the run.
//
// If atLeast is above 0, and the grant takes longer than both atLeast and half a second,
// another scheduler may have run the job meanwhile. Lock then fails with [client.ErrTimeout].
func (l *Locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	began := time.Now()
	lock, err := l.locks.TryAcquire(ctx, l.key(job), l.opts...)
	if errors.Is(err, client.ErrBusy) {
		return nil, ErrLocked
	}
	if err != nil {
		return nil, err
	}
	took := time.Since(began)
	if l.atLeast > 0 && took > max(l.atLeast, neverLate) {
		_ = lock.Release(ctx) // at worst the lease frees the key
		reason := fmt.Errorf("%w: the grant took %v, so another scheduler may have run the job", client.ErrTimeout, took.Round(time.Millisecond))
		return nil, &client.Error{Op: "acquire", Key: lock.Key(), Outcome: client.MayHaveHappened, Err: reason, Unserved: true}
	}
	return startRun(lock, l.atLeast), nil
}

// key maps any name to a key: names may have spaces, and be of any length.
func (l *Locker) key(job string) string {
	if key := l.prefix + url.PathEscape(job); len(key) <= protocol.MaxKey {
		return key
	}
	return fmt.Sprintf("%s%x", l.prefix, sha256.Sum256([]byte(job)))
}

// run is the lock of one run of a job.
type run struct {
	lock        *client.Lock
	lockedUntil time.Time
	stopRenewal func()
}

func startRun(lock *client.Lock, atLeast time.Duration) *run {
	// The job's context ends at a shutdown, while the job may still be running.
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		lock.Renew(ctx)
	}()
	return &run{lock: lock, lockedUntil: time.Now().Add(atLeast), stopRenewal: func() {
		cancel()
		<-stopped
	}}
}

// Unlock releases the lock, or leaves that to the server if the run was short.
// gocron ignores the error, so a lost lock is also logged.
func (r *run) Unlock(ctx context.Context) error {
	r.stopRenewal()
	// gocron ends ctx at a shutdown, and after the last run of a job.
	ctx = context.WithoutCancel(ctx)
	if cause := context.Cause(r.lock.Context()); cause != nil {
		// The release comes first, because the log may block (SPEC.md 13.34).
		defer slog.Warn("stilecron: lock lost while the job ran", "key", r.lock.Key(), "reason", cause)
	}
	if rest := time.Until(r.lockedUntil); rest >= time.Millisecond {
		return r.keep(ctx)
	}
	return r.lock.Release(ctx)
}

// keep holds the key for the rest of atLeast. Without a server the scheduler is held up only
// for unlockWait, and the keep goes on in the background for as long as the lock lasts.
func (r *run) keep(ctx context.Context) error {
	err := r.keepRest(ctx)
	go func() {
		err := err
		for errors.Is(err, context.DeadlineExceeded) {
			err = r.keepRest(ctx)
		}
		if err != nil {
			slog.Warn("stilecron: the job ran, but that is not recorded: another scheduler may repeat it", "key", r.lock.Key(), "reason", err)
		}
	}()
	return err
}

// keepRest is one attempt, so that a later one asks only for what is left then.
func (r *run) keepRest(ctx context.Context) error {
	rest := time.Until(r.lockedUntil)
	if rest < time.Millisecond {
		_ = r.lock.Release(ctx) // nothing is left to record, and at worst the lease frees the key
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, unlockWait)
	defer cancel()
	err := r.lock.Keep(ctx, rest)
	if err == nil {
		r.lock.Detach() // the key must outlive this process, also with client.FreeAfterExit
	}
	return err
}
