package locktable

import (
	"bytes"

	"github.com/zeebo/xxh3"
)

// lockState is the state of a key that is held or waited for. Other keys have none.
type lockState struct {
	// The fields that a lookup reads come first. A lockState takes 128 bytes.
	key        []byte
	next       *lockState // in the bucket, or in the pool
	hash       uint32
	limit      uint16 // the smallest share of the holders; 0 if the key is free or locked
	isReserved bool   // it is in Shard.reservedKeys

	first grant  // the holder that got the key when it was free; unused when that has left
	queue *queue // nil without waiters, pending replies and further holders
}

func (lock *lockState) Link() **lockState { return &lock.next }
func (lock *lockState) Hash() uint32      { return lock.hash }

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
	for lock := s.keys.First(hash); lock != nil; lock = lock.next {
		if lock.hash == hash && bytes.Equal(lock.key, key) {
			return lock
		}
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
	lock := s.freeLocks
	if lock == nil {
		lock = new(lockState)
	} else {
		s.freeLocks, s.pooledLocks = lock.next, s.pooledLocks-1
	}
	lock.key = append(lock.key[:0], key...)
	lock.hash = hash
	s.keys.Add(lock)
	return lock
}

// freeIfUnused frees the state of a key that is neither held nor waited for. Calling it
// twice does no harm.
func (s *Shard) freeIfUnused(lock *lockState) {
	if q := lock.queue; q != nil {
		if q.attached.len() > 0 || q.detached > 0 || q.pendingReplies > 0 || len(q.others) > 0 {
			return
		}
		lock.queue = nil
		if len(s.freeQueues) < maxPooled && cap(q.attached.items) <= maxPooled && cap(q.replicas.items) <= maxPooled && cap(q.others) <= maxPooled {
			s.freeQueues = append(s.freeQueues, q)
		}
	}
	if lock.first.token != 0 || len(lock.key) == 0 {
		return
	}
	s.keys.Remove(lock)
	*lock = lockState{key: lock.key[:0]} // the empty key marks it as free
	if s.pooledLocks < maxPooled {
		lock.next = s.freeLocks
		s.freeLocks, s.pooledLocks = lock, s.pooledLocks+1
	}
}

func (s *Shard) hash(key []byte) uint32 {
	return uint32(xxh3.HashSeed(key, s.cfg.Seed) & s.hashMask)
}
