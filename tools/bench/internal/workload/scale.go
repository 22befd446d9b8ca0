package workload

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// leases uses open loops, so that a stall of the node delays all requests that are due in it.
func leases(r *round) {
	for _, w := range ways {
		p := r.plan(w, 64, 1)
		p.Rate = r.rate
		empty := r.loadFilled("empty table", r.async(1), 0, w, p)
		full := r.loadFilled("full table", r.async(1), r.held, w, p)
		expiring := r.queue(w.of("leases expire"), r.async(1), func(t *trial) error { return r.expire(t, w) })
		r.run()
		r.report(fmt.Sprintf("p99 while %d leases expire within %v, ms", r.held, r.within), w, expiring.p99/1e3, atMost(10))
		r.report(fmt.Sprintf("p99 with %d held leases, against none", r.held), w, full.p99/empty.p99, atMost(1.1))
	}
}

// expire takes leases that end together, and measures a load during that time.
func (r *round) expire(t *trial, w way) error {
	lead := 2*r.Warmup + time.Duration(r.held)*10*time.Microsecond
	first := time.Now().Add(lead)
	lease := func() time.Duration { return max(time.Until(first), time.Millisecond) + rand.N(r.within) }
	if err := t.fill(plain, r.held, lease); err != nil {
		return err
	}
	p := r.plan(w, 64, 4)
	p.Rate, p.Warmup, p.Duration = r.rate, time.Until(first), r.within+200*time.Millisecond
	if p.Warmup < r.Warmup {
		return fmt.Errorf("%w to take %d leases in %v", errTooSlow, r.held, lead-r.Warmup)
	}
	return t.load(w.raw(), p)
}

func connections(r *round) {
	for _, w := range ways {
		p := r.plan(w, 100, 1)
		alone := r.load(w.of("no idle connections"), r.async(1), w.raw(), p)
		idle := r.queue(w.of("idle connections"), r.async(1), func(t *trial) error {
			if err := t.memoryPer(r.idle, func() error { return t.openIdle(w, r.idle) }); err != nil {
				return err
			}
			return t.load(w.raw(), p)
		})
		keys := r.queue(w.of("held keys"), r.async(1), func(t *trial) error {
			return t.memoryPer(r.held, func() error { return t.fill(w, r.held, forever) })
		})
		waiters := r.queue(w.of("waiters"), r.async(1), func(t *trial) error { return t.memoryPerWaiter(w, r.waiters) })
		r.run()
		r.report(fmt.Sprintf("bytes per idle connection, of %d", r.idle), w, idle.each, atMost(12<<10))
		r.report(fmt.Sprintf("bytes per held key of 24 bytes, of %d", r.held), w, keys.each, atMost(200))
		r.report(fmt.Sprintf("bytes per waiter, of %d", r.waiters), w, waiters.each, atMost(250))
		r.report(fmt.Sprintf("throughput of 100 connections beside %d idle ones, against none", r.idle), w, idle.rate/alone.rate, Aim{})
	}
}

// openIdle opens connections that stay silent. In the way that cancels, some cancel a wait first.
func (t *trial) openIdle(w way, count int) error {
	sessions, err := t.open(w, count)
	for i := cancelEvery - 1; w.cancels && i < count && err == nil; i += cancelEvery {
		sessions[i].acquire(heldKey(i), forever())
		err = sessions[i].expectGrants(1)
	}
	return err
}

func (t *trial) memoryPerWaiter(w way, waiters int) error {
	const keys = 500
	if err := t.fill(plain, keys, forever); err != nil {
		return err
	}
	sessions, err := t.open(w, waiters/batch)
	if err != nil {
		return err
	}
	return t.memoryPer(waiters, func() error { return enqueue(sessions, keys) })
}
