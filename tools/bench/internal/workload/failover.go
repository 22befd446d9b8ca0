package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/tools/bench/internal/speed"
)

const (
	failoverTime = "from kill -9 to a client's next lock, ms"

	// attempt limits each call. etcd drops requests during an election, and would report that only after 7 s.
	attempt = 100 * time.Millisecond
)

// failover kills the active node of three. PostgreSQL has no failover of its own.
func failover(r *round) {
	for _, system := range []struct {
		name, library string
		server        server
	}{
		{threeOnDisk.name, "stile", r.stile(3)},
		{stileQuorum, "stile", r.stile(3, "--replication", "quorum")},
		{valkeyWithReplicas.name, "sentinel", r.sentinel()},
		{viaEtcd.name, "etcd", r.etcd(3)},
	} {
		r.step(system.name, func() error {
			return new(trial).run(r.ctx, system.server, func(t *trial) error {
				took, err := t.outage(system.server, system.library, r.Warmup+rand.N(r.Duration))
				r.report(failoverTime, way{name: system.name}, took.Seconds()*1000, Aim{})
				return err
			})
		})
	}
	r.noteVersion("Valkey", r.Valkey)
	r.noteVersion("etcd", r.Etcd)
	r.run()
}

// outage connects a client, and kills the active node after a pause. The pause is random, so
// that it has nothing to do with the heartbeats.
func (t *trial) outage(s server, library string, pause time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(t.ctx, 2*time.Minute)
	defer cancel()
	active, err := s.activeNode(ctx, t.cluster)
	if err != nil {
		return 0, err
	}
	listed := t.cluster.Nodes()
	if library == "sentinel" {
		listed = sentinels(t.cluster)
	}
	block, err := dialAll(ctx, library, listed)
	if err != nil {
		return 0, err
	}
	if _, err := nextLock(ctx, block, "before"); err != nil {
		return 0, err
	}
	time.Sleep(pause)
	killed := time.Now()
	active.Kill()
	granted, err := nextLock(ctx, block, "after")
	return granted.Sub(killed), err
}

func dialAll(ctx context.Context, library string, nodes []*rig.Node) (speed.Block, error) {
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Listen)
	}
	client, err := speed.Dial(ctx, library, strings.Join(addrs, ","))
	if err != nil {
		return nil, err
	}
	return client()
}

// nextLock returns the time of the first grant. Each attempt has a new key, which no earlier one may have taken.
func nextLock(ctx context.Context, block speed.Block, prefix string) (granted time.Time, err error) {
	for i := 0; ctx.Err() == nil; i++ {
		call, cancel := context.WithTimeout(ctx, attempt)
		err = block(call, []string{fmt.Sprint(prefix, "/", i)}, func() { granted = time.Now() })
		cancel()
		if !granted.IsZero() {
			return granted, nil
		}
		time.Sleep(time.Millisecond)
	}
	return granted, fmt.Errorf("no lock %s the kill: %w; the last attempt: %v", prefix, ctx.Err(), err)
}
