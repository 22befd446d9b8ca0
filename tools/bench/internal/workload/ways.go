package workload

import "github.com/stile-lock/stile/tools/internal/load"

// way is how a client uses the protocol.
type way struct {
	name    string
	nonces  bool
	cancels bool // one of every cancelEvery waits
}

const cancelEvery = 10

var (
	plain     = way{name: "plain"}
	nonces    = way{name: "nonces", nonces: true}
	cancelled = way{name: "cancelled waits", nonces: true, cancels: true}
	ways      = []way{plain, nonces, cancelled}
)

func (w way) of(name string) string { return name + ", " + w.name }

// withoutWaits returns an aim that applies only to loads without waits.
func (w way) withoutWaits(aim Aim) Aim {
	if w.cancels {
		return Aim{}
	}
	return aim
}

// driver returns the driver for the servers of a trial.
type driver func(t *trial) load.Driver

func raw(wire load.Wire) driver {
	return func(t *trial) load.Driver { return load.Raw{Addr: t.node.Listen, Wire: wire} }
}

func (w way) raw() driver { return raw(load.Stile{Nonces: w.nonces}) }

func throughClient(t *trial) load.Driver { return load.Client{Addrs: t.node.Listen} }

// plan returns a closed loop. Where waits are cancelled, a fifth of the pairs compete for
// hot keys. There are enough of these to keep the queues short.
func (r *round) plan(w way, connections, depth int) load.Plan {
	p := load.Plan{Connections: connections, Depth: depth, Warmup: r.Warmup, Duration: r.Duration}
	if w.cancels {
		p.Contended, p.HotKeys, p.Cancel = 0.2, max(16, p.Slots()/2), 1.0/cancelEvery
	}
	return p
}

// load queues a load.
func (r *round) load(name string, s server, d driver, p load.Plan) *sample {
	return r.queue(name, s, func(t *trial) error { return t.load(d, p) })
}

// loadFilled queues a load on nodes that hold other keys already.
func (r *round) loadFilled(name string, s server, held int, w way, p load.Plan) *sample {
	return r.queue(w.of(name), s, func(t *trial) error {
		if err := t.fill(w, held, forever); err != nil {
			return err
		}
		return t.load(w.raw(), p)
	})
}
