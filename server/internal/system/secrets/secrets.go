// Package secrets compares secrets, and finds addresses that give many wrong ones. It reads no
// clock.
package secrets

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Set has the secrets that are accepted now. It may be replaced while others use it. A nil Set
// is empty.
type Set struct{ now atomic.Pointer[[][]byte] }

// NewSet returns a set of secrets.
func NewSet(all ...[]byte) *Set {
	s := new(Set)
	s.Replace(all)
	return s
}

// Replace changes which secrets are accepted from now on.
func (s *Set) Replace(all [][]byte) { s.now.Store(&all) }

// All returns the secrets.
func (s *Set) All() [][]byte {
	if s == nil {
		return nil
	}
	return *s.now.Load()
}

// Has reports whether got is one of the secrets. It takes the same time for every got of a length.
func (s *Set) Has(got []byte) bool {
	same, b := 0, sha256.Sum256(got)
	for _, want := range s.All() {
		a := sha256.Sum256(want)
		same |= subtle.ConstantTimeCompare(a[:], b[:])
	}
	return same == 1
}

// Source returns what counts as one address: for IPv6 the /64, which usually belongs to one
// machine.
func Source(a netip.Addr) netip.Addr {
	a = a.Unmap().WithZone("")
	if a.Is6() {
		p, _ := a.Prefix(64)
		return p.Addr()
	}
	return a
}

// CountedFor is how long the wrong secrets of an address count, from the first one on.
const CountedFor = time.Minute

const (
	// maxAddresses is how many addresses are remembered at once. They take less than 4 MiB.
	maxAddresses = 16_384
	// maxSeen is how many wrong secrets of an address are remembered, so that they count once. It
	// is more than the old secrets of services on one machine.
	maxSeen = 16
)

// Wrong counts the different wrong secrets of each address. A barred address can still use the
// right secret: an address may have many clients, and a few with an old secret must not lock out
// the others. It is safe for concurrent use.
type Wrong struct {
	Max int // an address with so many within CountedFor is barred; 0: no limit

	mu sync.Mutex
	by map[netip.Addr]wrong
}

// wrong has the wrong secrets of one address.
type wrong struct {
	since time.Time
	count int
	seen  []uint64 // hashes of the first ones
}

// Add counts a wrong secret, unless the address gave the same one before. It reports whether the
// address is barred, and whether that begins now.
func (w *Wrong) Add(a netip.Addr, secret []byte, now time.Time) (barred, begins bool) {
	if w.Max == 0 {
		return false, false
	}
	sum := sha256.Sum256(secret)
	hash := binary.LittleEndian.Uint64(sum[:])
	w.mu.Lock()
	defer w.mu.Unlock()
	e, known := w.by[a]
	switch {
	case w.by == nil:
		w.by = make(map[netip.Addr]wrong)
	case !known && len(w.by) >= maxAddresses:
		clear(w.by) // a limit for each address does not stop an attacker with so many
	}
	if now.Sub(e.since) >= CountedFor {
		e = wrong{since: now}
	}
	if slices.Contains(e.seen, hash) {
		return e.count >= w.Max, false
	}
	if len(e.seen) < maxSeen {
		e.seen = append(e.seen, hash)
	}
	e.count++
	w.by[a] = e
	return e.count >= w.Max, e.count == w.Max
}

// Barred returns the addresses that are barred now.
func (w *Wrong) Barred(now time.Time) (all []netip.Addr) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for a, e := range w.by {
		if e.count >= w.Max && now.Sub(e.since) < CountedFor {
			all = append(all, a)
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all
}
