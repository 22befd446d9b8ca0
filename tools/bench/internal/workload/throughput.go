package workload

import (
	"fmt"

	"github.com/stile-lock/stile/tools/internal/load"
)

// rival queues the loads that the ways are compared with: one without waits, and one with.
func (r *round) rival(name string, s server, d driver, depth int) map[way]*sample {
	free := r.load(name, s, d, r.plan(plain, 64, depth))
	waits := r.load(cancelled.of(name), s, d, r.plan(cancelled, 64, depth))
	return map[way]*sample{plain: free, nonces: free, cancelled: waits}
}

func uncontended(r *round) {
	etcd := r.rival("etcd", r.etcd(1), throughEtcd, 1)
	client := r.load("Go client", r.async(1), throughClient, r.plan(nonces, 64, 1))
	stile := r.atDepth(1, atLeast(0.93), atLeast(1), atMost(25.6))
	const toEtcd = "64 workers: throughput against etcd's Mutex"
	for _, w := range ways {
		r.report(toEtcd, w, stile[w].rate/etcd[w].rate, w.withoutWaits(atLeast(15)))
	}
	r.report(toEtcd, way{name: "Go client"}, client.rate/etcd[nonces].rate, atLeast(15))

	stile = r.atDepth(64, atLeast(0.5), atLeast(2), atMost(1.1))
	for _, w := range []way{nonces, cancelled} {
		r.report("depth 64: throughput against plain", w, stile[w].rate/stile[plain].rate, w.withoutWaits(atLeast(0.95)))
	}
}

// atDepth compares a node with the echo server and Valkey, on 64 connections.
func (r *round) atDepth(depth int, toEcho, toValkey, cpu Aim) (stile map[way]*sample) {
	at := fmt.Sprintf("depth %d: ", depth)
	echo := r.load(at+"echo", r.echo(), raw(load.Echo{}), r.plan(plain, 64, depth))
	stile = map[way]*sample{}
	for _, w := range ways {
		stile[w] = r.load(at+w.name, r.async(1), w.raw(), r.plan(w, 64, depth))
	}
	valkey := r.rival(at+"Valkey", r.valkey(), raw(load.Valkey{}), depth)
	r.run()
	perPair := at + "processor time of the server per pair, µs"
	for _, w := range ways {
		r.report(at+"throughput against the echo server", w, stile[w].rate/echo.rate, w.withoutWaits(toEcho))
		r.report(at+"throughput against Valkey", w, stile[w].rate/valkey[w].rate, w.withoutWaits(toValkey))
		r.report(perPair, w, stile[w].cpu, w.withoutWaits(cpu))
	}
	r.report(perPair, way{name: "echo server"}, echo.cpu, Aim{})
	r.report(perPair, way{name: "Valkey"}, valkey[plain].cpu, Aim{})
	return stile
}

// goClient has 64 concurrent pairs in every load. The client sends them over 2 connections.
func goClient(r *round) {
	client := r.rival("Go client", r.async(1), throughClient, 1)
	for _, w := range []way{nonces, cancelled, plain} {
		two := r.load(w.of("2 connections"), r.async(1), w.raw(), r.plan(w, 2, 32))
		many := r.load(w.of("64 connections"), r.async(1), w.raw(), r.plan(w, 64, 1))
		r.run()
		r.report("64 goroutines: throughput against the raw driver on 2 connections", w, client[w].rate/two.rate, atLeast(0.6))
		r.report("64 goroutines: throughput against the raw driver on 64 connections", w, client[w].rate/many.rate, atLeast(0.8))
	}
}

// growth has the node hold some keys without nonces, while the load uses as many others.
func growth(r *round) {
	for _, w := range ways {
		with := func(keys int) *sample {
			p := r.plan(w, 8, 64)
			p.Keys = keys
			return r.queue(w.of(fmt.Sprint(keys, " keys")), r.async(1), func(t *trial) error {
				if err := t.fill(plain, keys, forever); err != nil {
					return err
				}
				return t.load(w.raw(), p)
			})
		}
		few, many := with(1000), with(r.held)
		r.run()
		keys := fmt.Sprintf("%d keys against 1000: ", r.held)
		r.report(keys+"processor time of the node per pair", w, many.cpu/few.cpu, atMost(1.3))
		r.report(keys+"elapsed time per pair", w, few.rate/many.rate, Aim{})
	}
}

func standbys(r *round) {
	for _, w := range ways {
		p := r.plan(w, 64, 64)
		alone := r.load(w.of("single node"), r.async(1), w.raw(), p)
		one := r.load(w.of("one async standby"), r.async(2), w.raw(), p)
		two := r.load(w.of("two async standbys"), r.async(3), w.raw(), p)
		sync := r.load(w.of("one sync standby"), r.stile(2), w.raw(), p)
		r.run()
		const against = ": throughput against a single node, depth 64"
		r.report("one async standby"+against, w, one.rate/alone.rate, atLeast(0.6))
		r.report("two async standbys"+against, w, two.rate/alone.rate, Aim{})
		r.report("one sync standby"+against, w, sync.rate/alone.rate, Aim{})
	}
}
