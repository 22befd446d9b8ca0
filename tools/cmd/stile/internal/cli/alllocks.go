package cli

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/job"
)

// allLocks is the lease of a job that has many keys.
type allLocks[Lock job.Lease] struct {
	job.Lease
	parts []Lock
}

// Keep renews all keys at the same time. job.Run waits for it after SIGCONT, and meanwhile tells the
// watchdog of no renewal. With one round trip for each key, the watchdog would end a healthy job.
func (l allLocks[Lock]) Keep(ctx context.Context, lease time.Duration) error {
	errs := make([]error, len(l.parts))
	var keeps sync.WaitGroup
	for i, part := range l.parts {
		keeps.Go(func() { errs[i] = part.Keep(ctx, lease) })
	}
	keeps.Wait()
	return errors.Join(errs...)
}
