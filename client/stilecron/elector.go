package stilecron

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/client"
)

// ErrNotLeader means that another scheduler leads, or that none does.
var ErrNotLeader = errors.New("stilecron: this scheduler is not the leader")

// firstElection is how long a new Elector waits for a term before it says no.
const firstElection = time.Second

// Elector is a gocron.Elector. Candidates lead in the order of their start, as
// in [client.Client.Lead].
type Elector struct {
	locks   *client.Client
	term    atomic.Pointer[term]
	decided <-chan struct{} // closed when the first election is won or over
	resign  context.CancelFunc
	stopped chan struct{}
	err     error // set before stopped is closed
}

type term struct {
	ctx  context.Context
	lock *client.Lock
}

// NewElector campaigns for key in the background, until [Elector.Close].
// [client.Lease] among opts sets how long no job runs after the leader crashes.
func NewElector(locks *client.Client, key string, opts ...client.AcquireOption) *Elector {
	key = strings.Clone(key) // the campaign outlives the call
	opts = slices.Clone(opts)
	ctx, resign := context.WithCancel(context.Background())
	first, decide := context.WithTimeout(context.Background(), firstElection)
	e := &Elector{locks: locks, decided: first.Done(), resign: resign, stopped: make(chan struct{})}
	go func() {
		defer decide()
		defer close(e.stopped)
		e.err = locks.Lead(ctx, key, func(ctx context.Context, lock *client.Lock) error {
			e.term.Store(&term{ctx, lock})
			decide()
			<-ctx.Done()
			return context.Cause(ctx)
		}, opts...)
	}()
	return e
}

// IsLeader returns nil while this scheduler leads. Otherwise it returns
// [ErrNotLeader], or the error that has ended the campaign, such as
// [client.ErrBadKey]. While no server can be reached, the error is also
// [client.ErrNoConnection], with the reasons. It asks no server. In the Elector's
// first second it waits for the election, so that a job that starts immediately
// is not skipped.
func (e *Elector) IsLeader(ctx context.Context) error {
	select {
	case <-e.decided:
	case <-ctx.Done():
		return ctx.Err()
	}
	// After a pause of the process, the clock is right before the context is.
	if t := e.term.Load(); t != nil && t.ctx.Err() == nil && time.Now().Before(t.lock.Expires()) {
		return nil
	}
	select {
	case <-e.stopped:
		return e.err
	default:
	}
	if err := e.locks.Connected(); err != nil {
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
	return ErrNotLeader
}

// Close ends the campaign, and lets the next candidate lead at once. Call it
// after the scheduler's Shutdown and before the client's Close.
func (e *Elector) Close() {
	e.resign()
	<-e.stopped
}
