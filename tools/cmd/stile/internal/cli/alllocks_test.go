package cli

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/job"
)

const roundTrip = 10 * time.Millisecond

type distantLock struct {
	job.Lease
	keeps *atomic.Int32
}

func (l distantLock) Keep(context.Context, time.Duration) error {
	time.Sleep(roundTrip)
	l.keeps.Add(1)
	return nil
}

func TestManyKeysAreRenewedInOneRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keeps atomic.Int32
		var all allLocks[distantLock]
		for range 1000 {
			all.parts = append(all.parts, distantLock{keeps: &keeps})
		}
		began := time.Now()
		err := all.Keep(t.Context(), time.Minute)
		if err != nil || keeps.Load() != 1000 || time.Since(began) != roundTrip {
			t.Errorf("%d keys were renewed in %v: %v", keeps.Load(), time.Since(began), err)
		}
	})
}
