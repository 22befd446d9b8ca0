package replication

import (
	"math"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// rowsAtOnce is how many rows are read under one hold of a shard's lock, so that requests wait
// no longer than for leases that end together.
const rowsAtOnce = 256

// tableSource reads the shards one after the other. It is for one goroutine.
type tableSource struct {
	shards int
	with   func(shard int, f func(*locktable.Shard))
	log    *Log
	now    func() locktable.Time
	begin  func(*locktable.Shard) *locktable.Snapshot
	take   func(*locktable.Shard) // takePortion, as a value that is allocated once

	shard   int
	snap    *locktable.Snapshot // of the shard; nil before its first portion
	changes []locktable.Change
	buf     []byte // take appends to it

	at   uint64 // the position at which the latest portion was true
	over []byte // the part of that portion that did not fit
}

// NewSource returns the rows of a table in shards. `with` calls f with a shard's lock held, the
// lock under which changes of the shard are appended to the log. If log is nil, the position of
// all rows is 0. begin begins the snapshot of a shard.
func NewSource(shards int, with func(shard int, f func(*locktable.Shard)), log *Log, now func() locktable.Time,
	begin func(*locktable.Shard) *locktable.Snapshot) Source {
	s := &tableSource{shards: shards, with: with, log: log, now: now, begin: begin}
	s.take = s.takePortion
	return s
}

// Rows implements Source.
func (s *tableSource) Rows(most int, buf []byte) (rows []byte, at uint64, more bool) {
	most = max(most, MaxRecord)
	start := len(buf)
	if len(s.over) > 0 {
		// These were true at the earlier position.
		_, length := span(s.over, most, math.MaxUint64)
		buf = append(buf, s.over[:length]...)
		s.over = s.over[:copy(s.over, s.over[length:])]
		return buf, s.at, len(s.over) > 0 || s.shard < s.shards
	}
	if s.shard < s.shards {
		s.buf = buf
		s.with(s.shard, s.take)
		buf, s.buf = s.buf, nil
		_, length := span(buf[start:], most, math.MaxUint64)
		s.over = append(s.over, buf[start+length:]...)
		buf = buf[:start+length]
	}
	return buf, s.at, len(s.over) > 0 || s.shard < s.shards
}

// takePortion is called with the shard's lock held.
func (s *tableSource) takePortion(shard *locktable.Shard) {
	if s.log != nil {
		s.at = s.log.Pos()
	}
	if s.snap == nil {
		s.snap = s.begin(shard)
	}
	var more bool
	s.changes, more = s.snap.Next(s.now(), rowsAtOnce, s.changes[:0])
	for i := range s.changes {
		c := &s.changes[i]
		if c.Kind == locktable.TokenSeen && c.Token == 0 {
			continue // the shard never had a token
		}
		s.buf = appendChange(s.buf, c)
	}
	if !more {
		s.snap = nil
		s.shard++
	}
}
