package workload

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/tools/internal/load"
)

// quotas are those of the account that floods.
type quotas struct{ held, waiting, connections int }

const (
	calmSecret  = "the-secret-of-the-calm-account"
	floodSecret = "the-secret-of-the-greedy-account"

	accountsFile = `calm: {secret-file: calm, keys: [stile-bench/key/]}
greedy: {secret-file: greedy, keys: [stile-bench/held], max-held: %d, max-waiting: %d, max-connections: %d, max-lease: 1h}
`
)

// neighbour measures one account's open loop: alone, while another account begins to flood,
// and while that one goes on against its quotas.
func neighbour(r *round) {
	r.loadBesideFlood(func(w way, quiet, rising, full *sample) {
		r.report("p99 while another account begins to flood, against quiet", w, rising.p99/quiet.p99, atMost(5))
		r.report("p99 while it floods at its quotas, against quiet", w, full.p99/quiet.p99, atMost(5))
		r.report("failed calls and lost connections", w, full.each, Aim{})
	})
}

func (r *round) loadBesideFlood(report func(mode way, quiet, rising, full *sample)) {
	dir, err := os.MkdirTemp("", "stile-bench-")
	if err != nil {
		r.fail(err)
		return
	}
	defer func() { _ = os.RemoveAll(dir) }()
	for name, content := range map[string]string{
		"accounts": fmt.Sprintf(accountsFile, r.quotas.held, r.quotas.waiting, r.quotas.connections),
		"calm":     calmSecret, "greedy": floodSecret, "cluster": rand.Text(),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			r.fail(err)
			return
		}
	}
	for _, mode := range []string{"async", "quorum"} {
		w := way{name: mode}
		nodes := r.stile(3, "--replication", mode,
			"--accounts-file", filepath.Join(dir, "accounts"), "--cluster-secret-file", filepath.Join(dir, "cluster"), rig.OpenAdmin)
		quiet, rising := sample{p99: math.NaN()}, sample{p99: math.NaN()}
		full := r.queue(w.of("flood at its quotas"), nodes, func(t *trial) error {
			if err := r.besideFlood(t, &quiet, &rising); err != nil {
				return err
			}
			r.table.addSample(r.workload, w.of("quiet"), &quiet)
			r.table.addSample(r.workload, w.of("flood begins"), &rising)
			t.each = float64(t.failed)
			return nil
		})
		r.run()
		report(w, &quiet, &rising, full)
	}
}

// besideFlood runs three loads. It leaves the sample of the last one in the trial.
func (r *round) besideFlood(t *trial, quiet, rising *sample) error {
	p := r.plan(nonces, 64, 1)
	p.Rate = r.rate / 5
	calm := func(t *trial) load.Driver {
		return load.Client{Addrs: t.cluster.Addrs(), Options: []client.Option{client.Secret(calmSecret)}}
	}
	if err := t.load(calm, p); err != nil {
		return err
	}
	*quiet = t.sample

	f := &flood{quotas: r.quotas, addr: t.node.Listen}
	f.ctx, f.fail = context.WithCancelCause(t.ctx)
	defer f.fail(nil)
	reached := make(chan error, 1)
	time.AfterFunc(p.Warmup, func() { reached <- f.start() })
	if err := errors.Join(t.load(calm, p), <-reached); err != nil {
		return err
	}
	*rising = t.sample
	return errors.Join(t.load(calm, p), context.Cause(f.ctx))
}

// flood asks for ever more keys, places in a queue and connections, until its context ends.
type flood struct {
	quotas
	addr string
	ctx  context.Context
	fail context.CancelCauseFunc
}

// start returns when the node has refused some of each. Waiters come before keys, because an
// account that holds all it may can't wait either.
func (f *flood) start() error {
	const queuers, each = 10, 8 // connections that fill the queue; that ask for more of one kind
	sessions := make([]*flooder, queuers+2*each)
	for i := range sessions {
		var err error
		if sessions[i], err = f.open(); err != nil {
			return err
		}
	}
	connections := f.repeat(each, func(int) (refused bool, err error) {
		s, err := f.open()
		if err == nil && s.isOverLimit() {
			return true, s.Close()
		}
		if errors.Is(err, load.ErrRefused) { // the node may refuse the hello itself
			return true, nil
		}
		return false, err
	})
	size, hot := f.waiting/queuers, heldKey(0)
	sessions[0].acquire(hot, forever())
	if err := sessions[0].expectGrants(1); err != nil {
		return err
	}
	for _, s := range sessions[:queuers] {
		for range size {
			s.acquire(hot, forever())
		}
		if err := s.expectGrants(0); err != nil {
			return err
		}
	}
	waiters := f.repeat(each, func(i int) (bool, error) {
		refused, err := sessions[queuers+i].next(size, func(int) []byte { return hot })
		if err == nil && !refused {
			err = fmt.Errorf("%w: a held key is granted", load.ErrWrong)
		}
		return refused, err
	})
	keys := f.repeat(each, func(i int) (bool, error) {
		return sessions[queuers+each+i].next(size, func(n int) []byte { return strconv.AppendInt(heldKey(i+1), int64(n), 10) })
	})
	return cmp.Or(f.await("max-waiting", waiters), f.await("max-held", keys), f.await("max-connections", connections))
}

func (f *flood) open() (*flooder, error) {
	c, err := load.Dial(f.ctx, f.addr)
	if err != nil {
		return nil, err
	}
	if err := (load.Stile{Nonces: true, Secret: floodSecret}).Greet(c); err != nil {
		_ = c.Close()
		return nil, err
	}
	return &flooder{session: session{Conn: c, way: nonces, prefix: rand.Text()[:16]}}, nil
}

// repeat calls step again and again in several goroutines. The channel is closed at the first refusal.
func (f *flood) repeat(goroutines int, step func(i int) (refused bool, err error)) <-chan struct{} {
	first := make(chan struct{})
	note := sync.OnceFunc(func() { close(first) })
	for i := range goroutines {
		go func() {
			for f.ctx.Err() == nil {
				if refused, err := step(i); err != nil {
					f.fail(fmt.Errorf("the flood: %w", err))
				} else if refused {
					note()
				}
			}
		}()
	}
	return first
}

func (f *flood) await(quota string, refused <-chan struct{}) error {
	select {
	case <-refused:
		return nil
	case <-f.ctx.Done():
		return context.Cause(f.ctx)
	case <-time.After(30 * time.Second):
		return fmt.Errorf("the flood was not refused for %s within 30 s", quota)
	}
}

// flooder is a connection of the flood.
type flooder struct {
	session
	answers int
}

// isOverLimit asks for more than a connection over a limit is served (SPEC.md 11.5).
func (s *flooder) isOverLimit() bool {
	s.Out = protocol.AppendRequest(s.Out, &protocol.Request{Op: protocol.OpWho, Key: heldKey(0), Wait: protocol.NoQueue})
	a, _ := s.Answer()
	return a.Code == protocol.CodeLimit
}

// next reads one answer, a grant or over-quota. If none is due, it first sends more acquires.
// It does not wait for all answers, since a node reads slowly from an account that it refuses often.
func (s *flooder) next(count int, key func(serial int) []byte) (refused bool, err error) {
	if s.answers == s.acquires {
		for range count {
			s.acquire(key(s.acquires), forever())
		}
	}
	s.answers++
	a, err := s.Answer()
	if a.Code == protocol.CodeOverQuota {
		return true, nil
	}
	if err == nil && a.Op != protocol.OpAcquire {
		err = fmt.Errorf("%w: %q to an acquire", load.ErrWrong, protocol.AppendAnswer(nil, &a))
	}
	return false, err
}
