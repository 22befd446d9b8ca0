package workload

import (
	"fmt"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/tools/internal/load"
)

// handOver has 64 connections compete for one key, and release it at once. So each hand-over
// competes with the previous holder's next acquire.
func handOver(r *round) {
	echo := r.load("round trip of the echo server", r.echo(), raw(load.Echo{}), r.plan(plain, 1, 1))
	for _, w := range ways {
		p := r.plan(w, 64, 1)
		p.Contended, p.HotKeys = 1, 1
		stile := r.load(w.of("release to next grant"), r.async(1), w.raw(), p)
		quiet := r.queue(w.of("the same without other requests"), r.async(1), func(t *trial) error { return t.herd(w, r.releases+batch, r.releases) })
		r.run()
		r.report("median time from release to next grant, against a round trip of the echo server", w, stile.p50/echo.p50, atMost(1.25))
		r.report("the same without other requests", w, quiet.p50/echo.p50, Aim{})
	}
}

func herd(r *round) {
	for _, w := range ways {
		s := r.queue(w.of("release to next grant"), r.async(1), func(t *trial) error { return t.herd(w, r.herd, r.releases) })
		r.run()
		of := fmt.Sprintf("%d waiters: ", r.herd)
		r.report(of+"waiters woken by a release", w, s.each, atMost(1))
		r.report(of+"median time from release to next grant, µs", w, s.p50, Aim{})
		r.report(of+"processor time of the node per release, µs", w, s.cpu, Aim{})
	}
}

// herd queues waiters for one key. Each release must grant it to the first, and to no other.
func (t *trial) herd(w way, waiters, releases int) error {
	sessions, err := t.open(w, 1+waiters/batch)
	if err != nil {
		return err
	}
	holder, queue := sessions[0], sessions[1:]
	holder.acquire(heldKey(0), forever())
	if err := holder.expectGrants(1); err != nil {
		return err
	}
	if err := enqueue(queue, 1); err != nil {
		return err
	}
	latencies, before := load.NewHistogram(), processorTime(t.node.Pid())
	for i := range releases {
		if err := holder.releaseTo(queue[i/batch], latencies); err != nil {
			return err
		}
	}
	t.cpu = (processorTime(t.node.Pid()) - before) / float64(releases)
	t.setLatency(latencies.Latency())
	for _, s := range queue {
		if err := s.expectGrants(0); err != nil {
			return err
		}
	}
	status, err := t.node.Status()
	t.each = float64(len(queue)*batch-status.Waiting) / float64(releases)
	return err
}

// releaseTo releases the key, waits for its grant to next, and takes over the new token.
func (s *session) releaseTo(next *session, latencies *load.Histogram) error {
	s.Out = protocol.AppendRelease(s.Out, heldKey(0), s.token)
	sent := time.Now()
	if err := s.Flush(); err != nil {
		return err
	}
	if err := next.expect(protocol.OpAcquire); err != nil {
		return err
	}
	latencies.Add(time.Since(sent))
	s.token = next.token
	return s.expect(protocol.OpRelease)
}
