package callers

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// ResumeCaller is the name of the caller that passes locks on.
const ResumeCaller = "go-resume"

// Resumer detaches a lock, and delivers it to two workers at once, as a job queue may. It uses
// the Go client directly, because a testee has no command for that.
type Resumer struct {
	*Target
	clients []*client.Client // the sender's, and one for each worker
}

// OpenResumer connects the clients.
func OpenResumer(ctx context.Context, t *Target) (*Resumer, error) {
	r := &Resumer{Target: t}
	for range 3 {
		c, err := t.dialClient(ctx, ResumeCaller)
		if err != nil {
			r.Close()
			return nil, err
		}
		r.clients = append(r.clients, c)
	}
	return r, nil
}

// Close closes the clients.
func (r *Resumer) Close() {
	for _, c := range r.clients {
		_ = c.Close() // it never fails
	}
}

// Worker returns the caller's activity.
func (r *Resumer) Worker() Worker {
	return Worker{Caller: ResumeCaller, Pause: 60 * time.Millisecond, Activities: []Activity{{"resume", r.deliverTwice}}}
}

// holds are how long a worker has the lock. The longest outlasts a renewal, and the other worker's wait for the claim.
var holds = []time.Duration{20 * time.Millisecond, 50 * time.Millisecond, 200 * time.Millisecond, 1200 * time.Millisecond}

func (r *Resumer) deliverTwice(ctx context.Context, random *rand.Rand) bool {
	asked := time.Now()
	lock, err := r.clients[0].Acquire(ctx, r.unique("new/"), client.Wait(wait), client.Lease(onceLease))
	if !r.succeeded(ctx, asked, err) {
		return false
	}
	key, token := lock.Detach()
	var resumed atomic.Bool
	var workers sync.WaitGroup
	for _, c := range r.clients[1:] {
		hold, passOn := pick(random, holds), random.IntN(2) == 0
		workers.Go(func() {
			seen := judge.Resume{Caller: ResumeCaller, Key: key, Token: token, Asked: time.Now()}
			lock, err := c.Resume(ctx, key, token, client.Lease(lease))
			if !r.succeeded(ctx, seen.Asked, err) {
				return
			}
			resumed.Store(true)
			seen.Got = time.Now()
			seen.Until = heldUntil(lock, seen.Got.Add(hold))
			r.Record.AddResume(seen)
			if passOn {
				lock.Detach()
				return
			}
			r.succeeded(ctx, seen.Asked, lock.Release(ctx))
		})
	}
	workers.Wait()
	return resumed.Load()
}

// heldUntil holds a lock until the end or its loss. It returns the last time at which the lock was certainly held.
func heldUntil(lock *client.Lock, end time.Time) (last time.Time) {
	for last.Before(end) {
		now := time.Now()
		if !now.Before(lock.Expires()) || lock.Context().Err() != nil {
			break
		}
		last = now
		time.Sleep(10 * time.Millisecond)
	}
	return last
}

// resumeErrors are the errors that a fault or the other worker can cause.
var resumeErrors = []error{client.ErrTimeout, client.ErrNotHeld, client.ErrNoConnection, client.ErrNoActive, client.ErrUndelivered}

func (r *Resumer) succeeded(ctx context.Context, began time.Time, err error) bool {
	expected := err == nil || ctx.Err() != nil || slices.ContainsFunc(resumeErrors, func(e error) bool { return errors.Is(err, e) })
	if !expected {
		r.reportOdd(ResumeCaller, began, "%s: %v", ResumeCaller, err)
	}
	return err == nil
}
