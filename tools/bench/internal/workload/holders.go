package workload

import (
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/stile-lock/stile/tools/bench/internal/relay"
	"github.com/stile-lock/stile/tools/bench/internal/speed"
)

// stillHeld stands for a time that is longer than the waiter has waited.
const stillHeld = -1

// holderFailure is something that happens to the holder of a lock.
type holderFailure struct {
	name    string
	proxied bool
	cause   func(*program, *relay.Relay)
}

var holderFailures = []holderFailure{
	{"the holder is killed", false, func(p *program, _ *relay.Relay) { _ = p.cmd.Process.Kill() }},
	{"a proxy restarts while the holder keeps running", true, func(_ *program, r *relay.Relay) { r.CloseConnections() }},
	{"the holder's network fails", true, func(_ *program, r *relay.Relay) { r.Silent.Store(true) }},
}

// failingHolders measures the time until the next waiter has the lock. Waiting costs no processor time, so all waits overlap.
func failingHolders(r *round) {
	var waits sync.WaitGroup
	var reports []func()
	for _, system := range []struct {
		name, library string
		server        server
	}{
		{"Stile", "stile", r.stile(3, "--replication", "quorum")},
		{"Stile with `free_after_exit=0`", "stile-exit", r.stile(3, "--replication", "quorum")},
		{"PostgreSQL", "postgres", r.postgres()},
		{"etcd", "etcd", r.etcd(3)},
	} {
		addr, err := r.stage.address(system.library, system.server)
		for _, f := range holderFailures {
			took := new(math.NaN())
			if err == nil {
				err = r.failHolder(f, system.library, addr, &waits, took)
			}
			reports = append(reports, func() { r.cell(system.name+", ms", f.name, *took) })
		}
		if err != nil && excused(err, system.server) {
			r.table.addMissing(fmt.Sprintf("%s: %s: %v", r.workload, system.name, err))
		} else if err != nil {
			r.fail(err)
		}
	}
	waits.Wait()
	for _, report := range reports {
		report()
	}
}

// failHolder starts a holder and a waiter, and causes the failure. It sets took in the background.
func (r *round) failHolder(f holderFailure, library, addr string, waits *sync.WaitGroup, took *float64) error {
	proxy, err := relay.Start(r.stage.ctx, addr, 0, r.fail)
	if err != nil {
		return err
	}
	key, way := rand.Text(), addr
	if f.proxied {
		way = proxy.Addr
	}
	holder, err := r.stage.program([]string{r.Echo, "--hold", library + "," + way + "," + key})
	if err != nil {
		return err
	}
	waiter, err := speed.DialOne(r.stage.ctx, library, addr)
	if err != nil {
		return err
	}
	caused := make(chan time.Time, 1)
	waits.Go(func() {
		ctx, cancel := context.WithCancel(r.ctx)
		defer cancel()
		time.AfterFunc(45*r.Duration, cancel) // at full size, longer than every default lease
		*took = stillHeld
		err := waiter(ctx, []string{key}, func() { *took = milliseconds(time.Since(<-caused)) })
		if err != nil && ctx.Err() == nil {
			r.fail(fmt.Errorf("the waiter of %s: %w", library, err))
		}
	})
	time.Sleep(r.Warmup) // until the waiter is queued
	caused <- time.Now()
	f.cause(holder, proxy)
	time.Sleep(r.Warmup) // a quick grant has the machine to itself
	return nil
}
