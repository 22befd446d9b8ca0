//go:build linux

package faults

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/callers"
)

// A node keeps the last 8 MiB of its log in memory, and reads the rest from its files (docs/internals/quorum.md 7).
// With the ballast even a single snapshot is longer, so each restart and each new disk needs the files.

func (r *run) holdBallast() {
	r.ballast = callers.NewBallast(r.target)
	r.until("the ballast is granted", func() error { return r.ballast.Hold(r.t.Context()) })
}

// renewBallast adds about 280 bytes to the log for each lock, and finds those that the active node has lost.
func (r *run) renewBallast(count int) {
	r.until("the ballast is renewed", func() error { return r.ballast.Renew(r.t.Context(), count) })
}

// checkBallast demands that no node has fewer locks than the ballast, and renews a quarter of it. So the log has a
// new snapshot every few rounds.
func (r *run) checkBallast() {
	for _, id := range r.ids() {
		r.until("every node has the ballast", func() error {
			status, err := r.Node(id).Status()
			if err == nil && status.Held < callers.BallastLocks {
				return fmt.Errorf("node %d has only %d locks", id, status.Held)
			}
			return err
		})
	}
	r.renewBallast(callers.BallastLocks / 4)
}

// laggingStandby lets a standby miss more than the others keep in memory. It then serves what they have read for it.
func (r *run) laggingStandby() {
	id := r.standby()
	bytesRead := func() (sum int) {
		for _, other := range r.except(id) {
			sum += r.faultyDisk(other).BytesRead()
		}
		return sum
	}
	before := bytesRead()
	r.stop(id)
	for range 2 {
		r.renewBallast(callers.BallastLocks)
	}
	r.start(id)
	r.makeActive(id)
	r.renewBallast(callers.BallastLocks)
	if bytesRead() == before {
		r.t.Error("no node has read its files for the standby, so this fault tests too little: enlarge the ballast")
	}
}

// interruptedSnapshots is a flapping network, which ends each term when a part of a snapshot is written. A handoff
// would often wait for the rest.
func (r *run) interruptedSnapshots() {
	// The parts of all terms are more than a disk has.
	const mostTerms = 24
	r.losesMajority = true
	stopRenewing := r.renewMeanwhile(3 * callers.BallastLocks) // which makes a snapshot due
	defer stopRenewing()
	for term := 0; term < mostTerms && r.awaitGrowth(4<<20); term++ {
		r.cutLinks(func() {
			r.Net.Partition(r.ids(), r.ids())
			time.Sleep(failureTimeout + failureTimeout/2)
		})
		r.note("  the files of a node have %d of %d MiB", r.mostBytesUsed()>>20, r.diskSize()>>20)
		r.checkRunning(r.ids()...)
	}
}

// renewMeanwhile renews so many locks in the background, until the returned function is called.
func (r *run) renewMeanwhile(count int) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for count > 0 && ctx.Err() == nil {
			err := r.ballast.Renew(ctx, callers.BallastBatch)
			if err == nil {
				count -= callers.BallastBatch
			}
		}
	})
	return func() {
		cancel()
		renewing.Wait()
	}
}

// awaitGrowth waits until the files of a node have grown by so many bytes. It gives up when only the crowd writes.
func (r *run) awaitGrowth(bytes int) (grown bool) {
	const (
		step       = 512 << 10
		stepWithin = 6 * time.Second
	)
	reached := r.mostBytesUsed()
	goal := reached + bytes
	for since := time.Now(); time.Since(since) < stepWithin; time.Sleep(time.Millisecond) {
		used := r.mostBytesUsed()
		if used >= goal {
			return true
		}
		if used >= reached+step {
			reached = used
			since = time.Now()
		}
	}
	return false
}

func (r *run) mostBytesUsed() (most int) {
	for _, id := range r.ids() {
		most = max(most, r.faultyDisk(id).BytesUsed())
	}
	return most
}
