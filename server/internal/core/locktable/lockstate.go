package locktable

import (
	"bytes"
	"math"

	"github.com/zeebo/xxh3"

	"github.com/stile-lock/stile/server/internal/core/slab"
)

// lockState is the state of a key that is held or waited for. Other keys have none.
type lockState struct {
	// A lockState takes 64 bytes, which is one line of the processor's cache.
	key   slab.Ref // see keyText
	next  slab.Ref // in the bucket
	hash  uint32
	queue slab.Ref // 0 without waiters, pending replies and further holders

	first grant // the holder that got the key when it was free; unused when that has left
}

// ref returns the name of the lockState in the store, or 0 if it was freed.
func (lock *lockState) ref() slab.Ref { return lock.first.lock }

func (lock *lockState) keyText() slab.Text { return slab.TextOf(lock.key, lock.first.keyLen) }

// find returns the state of the key, nil if the key is unused. It first ends leases that
// ran out. The caller calls freeIfUnused when it is done.
func (s *Shard) find(key []byte) *lockState {
	lock := s.peek(key)
	if lock != nil {
		s.expireOverdue(lock)
	}
	return lock
}

// peek is find without ending anything.
func (s *Shard) peek(key []byte) *lockState { return s.lookup(key, s.hash(key)) }

func (s *Shard) lookup(key []byte, hash uint32) *lockState {
	for ref := s.keys.First(hash); ref != 0; {
		lock := s.locks.At(ref)
		if lock.hash == hash && bytes.Equal(s.key(lock), key) {
			return lock
		}
		ref = lock.next
	}
	return nil
}

// findOrCreate is find, but creates the state of an unused key.
func (s *Shard) findOrCreate(key []byte) *lockState {
	lock := s.peekOrCreate(key)
	s.expireOverdue(lock)
	return lock
}

// peekOrCreate is findOrCreate without ending anything.
func (s *Shard) peekOrCreate(key []byte) *lockState {
	hash := s.hash(key)
	if lock := s.lookup(key, hash); lock != nil {
		return lock
	}
	if len(key) > math.MaxUint8 {
		panic("locktable: a key is longer than the protocol allows") // cut short, it would be another key
	}
	ref, lock := s.locks.New()
	lock.key, lock.first.keyLen = s.keyTexts.Add(key).Ref(), uint8(len(key))
	lock.hash, lock.first.lock = hash, ref
	s.keys.Add(ref, hash, &lock.next)
	return lock
}

// freeIfUnused frees the state of a key that is neither held nor waited for. Calling it
// twice does no harm.
func (s *Shard) freeIfUnused(lock *lockState) {
	if q := s.queue(lock); q != nil {
		if q.attached.len() > 0 || q.detached > 0 || q.pendingReplies > 0 || len(q.others) > 0 {
			return
		}
		s.queues.Free(lock.queue)
		lock.queue, q.isReserved = 0, false
		s.queuePool.put(q)
	}
	if lock.first.token != 0 || lock.ref() == 0 {
		return
	}
	s.keys.Remove(lock.ref(), lock.hash, &lock.next)
	s.keyTexts.Free(lock.keyText())
	s.locks.Free(lock.ref())
}

func (s *Shard) hash(key []byte) uint32 {
	return uint32(xxh3.HashSeed(key, s.cfg.Seed) & s.hashMask)
}
