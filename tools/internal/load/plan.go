// Package load puts load on a lock server and checks every answer.
//
// The unit of work is a pair: a granted acquire and its release. A [Plan] describes the
// load. There are two kinds of [Driver]: [Raw] speaks a wire protocol with pipelining, so
// that the server is the limit; [Library] calls a client library from many goroutines.
package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// Driver puts load on one server or cluster.
type Driver interface {
	// Run returns no result after a wrong answer. With any other error, the end of ctx
	// included, it returns what it has measured, if anything.
	Run(ctx context.Context, p Plan) (*Result, error)
}

var (
	// ErrWrong means that a server answered wrongly, or not at all.
	ErrWrong = errors.New("wrong answer")
	// ErrRefused means that a server refused or redirected a request, as its protocol allows.
	ErrRefused = errors.New("the server refuses")
)

const (
	cancelAfter = time.Millisecond // the default of Plan.CancelAfter
	retryAfter  = time.Millisecond // where a server has no queue
	maxKeys     = 1 << 28
)

// Plan describes a load. Its fields are the flags of `stile bench`.
type Plan struct {
	Connections int           `json:"connections" short:"c" default:"64" help:"Connections (${default}). The Go client manages its own connections. For that driver, this number multiplied by --depth is the number of goroutines."`
	Depth       int           `json:"depth" short:"d" default:"1" help:"Unanswered requests on each connection (${default})."`
	Warmup      time.Duration `json:"warmup_ns" default:"2s" help:"How long to load before measuring (${default})."`
	Duration    time.Duration `json:"duration_ns" default:"10s" help:"How long to measure (${default})."`
	Rate        float64       `json:"rate" placeholder:"N" help:"Acquire-release pairs per second (open loop). Use it to measure latency. Default: as many as possible."`

	Keys      int     `json:"keys" placeholder:"N" help:"Number of uncontended keys (100000)."`
	Contended float64 `json:"contended" placeholder:"N" help:"Fraction of the pairs, 0 to 1, that compete for the hot keys."`
	HotKeys   int     `json:"hot_keys" placeholder:"N" help:"Number of hot keys (16)."`
	Cancel    float64 `json:"cancel" placeholder:"N" help:"Fraction of the contended acquires, 0 to 1, that are cancelled if they still wait after --cancel-after."`

	CancelAfter time.Duration `json:"cancel_after_ns,omitzero" help:"How long such an acquire waits (1ms)."`
	Drain       time.Duration `json:"drain_ns,omitzero" help:"How long to wait for answers after the end (10s)."`
	Seed        uint64        `json:"seed,omitzero" placeholder:"N" help:"Seed for the choice of keys and cancellations. Default: random."`

	Lease time.Duration `json:"lease_ns" help:"Lease to ask for (30s)."`
	Hold  time.Duration `json:"hold_ns" help:"How long to hold each lock (0s)."`
}

// Slots is the number of concurrent pairs.
func (p Plan) Slots() int { return p.Connections * p.Depth }

func (p *Plan) patience() time.Duration { return cmp.Or(p.CancelAfter, cancelAfter) }

// complete sets the defaults of zero fields, and checks all fields.
func (p *Plan) complete() error {
	p.Keys = cmp.Or(p.Keys, max(100_000, p.Slots()))
	p.HotKeys = cmp.Or(p.HotKeys, 16)
	p.Lease = cmp.Or(p.Lease, 30*time.Second)
	return cmp.Or(
		within("connections", p.Connections, 1, 1<<16),
		within("depth", p.Depth, 1, protocol.MaxUnanswered/2),
		within("warmup", p.Warmup, 0, 1000*time.Hour),
		within("duration", p.Duration, time.Millisecond, 1000*time.Hour),
		within("rate", cmp.Or(p.Rate, 1), 0.001, 1e7),
		within("keys", p.Keys, p.Slots(), maxKeys),
		within("contended", p.Contended, 0, 1),
		within("hot-keys", p.HotKeys, 1, maxKeys),
		within("cancel", p.Cancel, 0, 1),
		within("cancel-after", p.CancelAfter, 0, time.Hour),
		within("drain", p.Drain, 0, 1000*time.Hour),
		within("lease", p.Lease, time.Millisecond, protocol.MaxSeconds),
		within("hold", p.Hold, 0, p.Lease-time.Millisecond),
	)
}

func within[T cmp.Ordered](flag string, value, least, most T) error {
	if value >= least && value <= most {
		return nil
	}
	return fmt.Errorf("--%s is %v: it must be between %v and %v", flag, value, least, most)
}
