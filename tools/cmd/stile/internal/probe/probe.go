package probe

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"slices"
	"sync"
	"time"

	"github.com/stile-lock/stile/protocol"
)

const (
	// lease ends a grant that no round could release. It outlasts a round with TLS and 300 ms for each round trip.
	lease = 20 * time.Second
	// splitLimit is how long two grants must both last. In a failover without a quorum, two nodes of one cluster can be
	// active for a moment, and then one of their grants is ended (SPEC.md 12.6).
	splitLimit = 2 * time.Second
	// roundPause separates two rounds.
	roundPause = 250 * time.Millisecond

	keyStem   = "stile-check/"
	keyRandom = 20
	// MaxPrefix is the longest Settings.Prefix, in bytes.
	MaxPrefix = protocol.MaxKey - len(keyStem) - keyRandom
)

// Settings are those of the client whose locks are in question.
type Settings struct {
	Addrs  []string // see Split
	Name   string
	Secret string
	TLS    *tls.Config // nil for none
	// Plaintext lets the secret leave this machine without TLS.
	Plaintext bool
	Prefix    string // of the random key
	// RetryFor is how long further rounds may begin while a failover or a start may be under way.
	RetryFor time.Duration
	// LookUp returns the IP addresses of a name, at least one.
	LookUp func(ctx context.Context, host string) ([]string, error)
}

// Result is what the last round has found.
type Result struct {
	Targets     []*Target // those of the list
	Connections int       // that have answered the request for the key
	// Tables has, for each lock table, the target through which it has granted the key.
	// Several grants count only if they were all held at the same time.
	Tables []*Target
	// HasLostGrant is set if one of several grants has ended by itself, so that there may be more lock tables.
	HasLostGrant bool
}

// Run probes the addresses. If ctx ends, it releases its grants, and the result says nothing.
func Run(ctx context.Context, s *Settings) Result {
	end := time.Now().Add(s.RetryFor)
	var unreleased []*grant
	for {
		r := &round{settings: s, unreleased: unreleased}
		result := r.run(ctx)
		if r.isSettled(result) || time.Now().After(end) {
			return result
		}
		unreleased = r.unreleased
		if !sleep(ctx, roundPause) {
			return result
		}
	}
}

// round is one try with one key.
type round struct {
	settings         *Settings
	key              []byte
	listed, unlisted []*Target
	unreleased       []*grant // of this round and earlier ones
}

func (r *round) all() []*Target { return slices.Concat(r.listed, r.unlisted) }

func (r *round) run(ctx context.Context) Result {
	r.key = []byte(r.settings.Prefix + keyStem + rand.Text()[:keyRandom])
	r.listed = r.settings.resolve(ctx)
	var tries sync.WaitGroup
	for _, t := range r.listed {
		tries.Go(func() { t.try(ctx, r.settings, r.key, connectionsPerTarget) })
	}
	tries.Wait()
	markUnusedIPVersions(r.listed)
	r.followRedirects(ctx)
	tables, granted := r.confirm(ctx)
	result := Result{Targets: r.listed, Tables: tables, HasLostGrant: len(tables) < granted}
	for _, t := range r.all() {
		result.Connections += t.connections
	}
	return result
}

// confirm releases the grants, and returns the targets of those that count, and the number of all grants.
//
// A single grant needs no proof, because a second lock table would have granted the key too. Two grants alone prove
// nothing, because a failover or a restart may have lost the first one. But a server confirms a release only for a grant
// that is still held (SPEC.md 4.2), and all releases are sent after all grants. So two confirmed releases show two
// holders at one time.
func (r *round) confirm(ctx context.Context) (tables []*Target, granted int) {
	pause := splitLimit
	for _, t := range r.all() {
		r.unreleased = append(r.unreleased, t.unanswered...)
		for _, g := range t.grants {
			granted++
			pause = min(pause, g.lease/2)
		}
	}
	if granted > 1 {
		sleep(ctx, pause)
	}
	earlier := r.unreleased
	r.unreleased = nil
	for _, t := range r.all() {
		for _, g := range t.grants {
			wasHeld, isOver := g.releaseOver(g.conn)
			if isOver {
				earlier = slices.DeleteFunc(earlier, g.conn.endLostGrant)
			} else {
				r.unreleased = append(r.unreleased, g)
			}
			g.conn.close()
			if wasHeld || granted == 1 {
				tables = append(tables, t)
			}
		}
	}
	r.unreleased = append(r.unreleased, earlier...)
	return tables, granted
}

// isSettled reports whether a further round is needless.
func (r *round) isSettled(result Result) bool {
	if len(result.Tables) > 1 {
		return true
	}
	if len(result.Tables) == 0 {
		// Nodes that can't be reached or don't serve may be starting.
		return !slices.ContainsFunc(r.listed, hasTemporaryFailure) && slices.ContainsFunc(r.listed, (*Target).isRefused)
	}
	isDisturbed := result.HasLostGrant || len(r.unreleased) > 0
	return !isDisturbed && !slices.ContainsFunc(r.listed, hasTemporaryFailure)
}

// hasTemporaryFailure reports whether a target is there, and has failed in a way that a failover explains.
func hasTemporaryFailure(t *Target) bool { return t.Err != nil && !t.dialFailed && !t.isRefused() }

// sleep reports whether it has slept for all of d.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
