package fence

import (
	"context"
	"fmt"
	"strings"
	"sync"
)

// DefaultMaxKeys is how many keys a [Guard] remembers unless it is told
// otherwise: some 30 MB with keys of 50 bytes.
const DefaultMaxKeys = 100_000

// Guard remembers the greatest token of each key in memory. Use it for data that
// lives only in this process, such as the state of a handler. Data that survives a
// restart, or that replicas share, needs a guard in the same store. The zero value
// is ready to use, and safe for concurrent use.
//
// Beyond MaxKeys keys, the guard evicts the least recently used one, and remembers
// the greatest evicted token. It refuses lower tokens for unknown keys, because
// they may be stale. This relies on tokens rising across all keys, so use one
// Guard per cluster. A valid holder can be refused if MaxKeys other keys were used
// since its grant or its last check, or if it is on the side of a partition with
// the lower tokens. It gets a [*StaleError] with Forgotten set, and can acquire
// its key again.
type Guard struct {
	// MaxKeys is how many keys are remembered, 0 for [DefaultMaxKeys]. Keys
	// that are in use are remembered in any case. It must not be changed once
	// the guard is used.
	MaxKeys int

	mu    sync.Mutex
	keys  map[string]*seen
	floor uint64 // the greatest token of the keys forgotten
	// idle is the head of the LRU ring of unused keys. idle.prev is evicted next.
	idle seen
}

// seen is what is remembered of a key.
type seen struct {
	key        string
	turn       chan struct{} // a mutex for writes
	joining    chan struct{} // a mutex for shares; nil before the first share
	users      int           // running and waiting calls; guarded by Guard.mu
	next, prev *seen         // in the ring, if there are no users; guarded by Guard.mu

	// Guarded by turn.
	token uint64 // the greatest, or the floor if none was accepted
	known bool   // a token was accepted

	shares int // shares that hold turn together; guarded by joining
}

// Check accepts the grant if its token is not lower than the greatest one seen
// for the key, and remembers it. Else the error is a [*StaleError]. The token of
// a share is not remembered. Check waits while a write of the key runs, and
// returns the context's error if ctx ends before.
//
// A write that follows Check may come after the next holder's. [Guard.Do]
// makes the two one step. Check alone is right before reading, see the
// package's documentation.
func (g *Guard) Check(ctx context.Context, grant Keyed) error {
	return g.Do(ctx, grant, func() error { return nil })
}

// Do runs write if [Guard.Check] would accept the grant, and returns its error.
// Other calls for the key wait until write returns; only shares run concurrently
// with each other. So write must not call the guard for the same key, and must not
// keep writing after it returns. The token counts as seen even if write fails.
func (g *Guard) Do(ctx context.Context, grant Keyed, write func() error) error {
	if err := Validate(grant); err != nil {
		return err
	}
	key, token, shared := grant.Key(), grant.Token(), GrantOf(grant).Shared()
	if ctx.Err() != nil {
		return ended(ctx)
	}
	s := g.enter(key, shared)
	defer g.leave(s)
	begin, end := s.begin, s.end
	if shared {
		begin, end = s.join, s.part
	}
	if err := begin(ctx); err != nil {
		return err
	}
	defer end()
	if token < s.token {
		return &StaleError{Key: s.key, Token: token, Seen: s.token, Forgotten: !s.known}
	}
	if !shared {
		s.token, s.known = token, true
	}
	return write()
}

func (s *seen) begin(ctx context.Context) error { return take(ctx, s.turn) }
func (s *seen) end()                            { <-s.turn }

// join takes the turn for a share, or joins the shares that have it.
func (s *seen) join(ctx context.Context) error {
	if err := take(ctx, s.joining); err != nil {
		return err
	}
	defer func() { <-s.joining }()
	if s.shares == 0 {
		if err := s.begin(ctx); err != nil {
			return err
		}
	}
	s.shares++
	return nil
}

// part ends what join began.
func (s *seen) part() {
	s.joining <- struct{}{}
	if s.shares--; s.shares == 0 {
		s.end()
	}
	<-s.joining
}

func take(ctx context.Context, room chan<- struct{}) error {
	select {
	case room <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ended(ctx)
	}
}

// ended is the error of a context that has ended, with its cause.
func ended(ctx context.Context) error {
	if cause := context.Cause(ctx); cause != ctx.Err() {
		return fmt.Errorf("%w: %w", ctx.Err(), cause)
	}
	return ctx.Err()
}

// Len returns how many keys are remembered.
func (g *Guard) Len() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.keys)
}

// enter finds the key or makes it, and keeps it from being forgotten.
func (g *Guard) enter(key string, shared bool) *seen {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.keys == nil {
		g.keys = make(map[string]*seen)
		g.idle.next, g.idle.prev = &g.idle, &g.idle
	}
	s := g.keys[key]
	switch {
	case s == nil:
		// If the key was evicted, its token was at most the floor.
		s = &seen{key: strings.Clone(key), turn: make(chan struct{}, 1), token: g.floor}
		g.keys[s.key] = s
	case s.users == 0:
		s.next.prev, s.prev.next = s.prev, s.next
	}
	if shared && s.joining == nil {
		s.joining = make(chan struct{}, 1)
	}
	s.users++
	return s
}

// leave makes the key evictable when its last user is done.
func (g *Guard) leave(s *seen) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.users--; s.users > 0 {
		return
	}
	if !s.known {
		delete(g.keys, s.key) // there is nothing to remember
		return
	}
	s.next, s.prev = g.idle.next, &g.idle
	s.next.prev, s.prev.next = s, s
	limit := g.MaxKeys
	if limit <= 0 {
		limit = DefaultMaxKeys
	}
	for len(g.keys) > limit && g.idle.prev != &g.idle {
		old := g.idle.prev
		old.prev.next, old.next.prev = old.next, old.prev
		delete(g.keys, old.key)
		g.floor = max(g.floor, old.token)
	}
}
