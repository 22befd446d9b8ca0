package locktable

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// These calls change nothing, and a standby answers them from its copy.

// Asked returns the value of the acquire with this nonce. live is false unless that acquire waits for
// the key or holds it.
func (s *Shard) Asked(key []byte, nonce Nonce) (value string, live bool) {
	id := s.findRequestID(s.fingerprint(key, &nonce))
	switch {
	case !s.matches(id, &nonce):
		return "", false
	case s.grantOf(id) != nil:
		return s.valueOfGrant(s.grantOf(id)), true
	}
	return s.requestValues.of(s.requestOf(id)), true
}

// Granted reports whether the acquire with this nonce holds the key.
func (s *Shard) Granted(key []byte, nonce Nonce) bool {
	id := s.findRequestID(s.fingerprint(key, &nonce))
	return s.matches(id, &nonce) && s.grantOf(id) != nil
}

// Knows reports whether an acquire with this nonce waits for the key, holds it, or has ended lately.
func (s *Shard) Knows(key []byte, nonce Nonce) bool {
	fp := s.fingerprint(key, &nonce)
	return s.findRequestID(fp) != nil || s.finished.has(fp)
}

// Shares returns the different shares among the first holders and the first waiters of a key. It looks at
// no more than `most` of each, as a queue can be very long.
func (s *Shard) Shares(key []byte, most int) (shares []uint16) {
	lock := s.peek(key)
	if lock == nil {
		return nil
	}
	add := func(share uint16) {
		if !slices.Contains(shares, share) {
			shares = append(shares, share)
		}
	}
	if lock.first.token != 0 {
		add(s.shareOf(&lock.first))
	}
	q := s.queue(lock)
	if q == nil {
		return shares
	}
	for _, g := range q.others[:min(most, len(q.others))] {
		add(s.shareOf(g))
	}
	for _, waiters := range []*heap[inQueue]{&q.attached, &q.replicas} {
		for _, item := range waiters.items[:min(most, waiters.len())] {
			add(item.v.share)
		}
	}
	return shares
}

// Ended reports whether the key is certainly not held with this token. A standby can't tell that of a
// token above all that it has seen: the grant may still be on its way.
func (s *Shard) Ended(key []byte, token uint64) bool {
	lock := s.peek(key)
	held := lock != nil && s.holderWith(lock, token) != nil
	return !held && token <= s.highestToken
}

// InTheWay describes the oldest holder of a key (SPEC.md 4.9). The token is 0 if the key is free.
func (s *Shard) InTheWay(key []byte) (token uint64, h protocol.Holding) {
	lock := s.peek(key)
	if lock == nil || s.holderCount(lock) == 0 {
		return 0, h
	}
	g := s.oldest(lock)
	h.HeldFor = time.Duration(s.now - g.since).Truncate(time.Millisecond)
	if o := s.namedHolder(g); o != nil {
		h.By = o.Client
	}
	if q := s.queue(lock); q != nil {
		h.Waiting = q.len()
	}
	return g.token, h
}
