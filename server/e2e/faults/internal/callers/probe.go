package callers

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// ProbeCaller is the name of the caller that measures how long clients stand still.
const ProbeCaller = "go-probe"

// Probe acquires and releases keys that no other caller uses, so it only ever waits for the cluster.
type Probe struct {
	*Target
	client *client.Client
	since  time.Time // the beginning of the first call that was not served; zero if the last one was
	often  atomic.Bool
}

// OpenProbe connects the client.
func OpenProbe(ctx context.Context, t *Target) (*Probe, error) {
	c, err := t.dialClient(ctx, ProbeCaller)
	if err != nil {
		return nil, err
	}
	return &Probe{Target: t, client: c}, nil
}

// Close records a wait that has not ended. The worker must have ended.
func (p *Probe) Close() {
	p.endWait()
	_ = p.client.Close() // it never fails
}

// Worker returns the caller's activity.
func (p *Probe) Worker() Worker {
	return Worker{Caller: ProbeCaller, Pause: 75 * time.Millisecond, Activities: []Activity{{"lock", p.lock}}}
}

// CallOften makes the probe see even short standstills. Otherwise it leaves the CPU to the other callers.
func (p *Probe) CallOften(often bool) { p.often.Store(often) }

func (p *Probe) lock(ctx context.Context, _ *rand.Rand) bool {
	const furtherPause = 300 * time.Millisecond
	if !p.often.Load() && p.since.IsZero() {
		time.Sleep(furtherPause)
	}
	p.beginWait()
	lock, err := p.client.Acquire(ctx, p.unique("new/probe"), client.Wait(wait), client.Lease(onceLease))
	if err != nil {
		return false
	}
	p.endWait()

	p.beginWait()
	err = lock.Release(ctx)
	if err != nil {
		return false
	}
	p.endWait()
	return true
}

func (p *Probe) beginWait() {
	if p.since.IsZero() {
		p.since = time.Now()
	}
}

func (p *Probe) endWait() {
	if !p.since.IsZero() {
		p.Record.AddWait(judge.Span{From: p.since, To: time.Now()})
		p.since = time.Time{}
	}
}
