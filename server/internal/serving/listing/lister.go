package listing

import (
	"bytes"
	"context"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// readAtOnce is how many keys are read under one hold of a shard's lock.
const readAtOnce = 256

// Table is the shards of a lock table.
type Table interface {
	Now() locktable.Time
	Shards() int
	// ShardOf is the shard of the keys with the hash; see [locktable.HashKey].
	ShardOf(keyHash uint64) int
	// Read calls f with the shard's lock held. f does not change the shard.
	Read(shard int, f func(*locktable.Shard))
}

// Lister chooses keys of a table. Any goroutine may call it. Its own locks are taken before that of a shard.
type Lister struct {
	table table
	index index
	scans scans
}

// New returns the lister of a table.
func New(t Table) *Lister {
	l := &Lister{table: table{t}}
	l.index.table = l.table
	l.scans.table = l.table
	l.scans.ended = make(chan struct{})
	return l
}

// Selection says which keys count.
type Selection struct {
	Prefix, After []byte
	Only          func(key []byte) bool // leaves other keys out; may be nil
}

func (s *Selection) has(key []byte) bool {
	switch {
	case !bytes.HasPrefix(key, s.Prefix):
		return false
	case len(s.After) > 0 && bytes.Compare(key, s.After) <= 0:
		return false
	}
	return s.Only == nil || s.Only(key)
}

// table reads all shards of a Table.
type table struct{ Table }

// sum adds up a number of each shard.
func (t table) sum(of func(*locktable.Shard) int) (sum int) {
	for i := range t.Shards() {
		t.Read(i, func(s *locktable.Shard) { sum += of(s) })
	}
	return sum
}

// each calls f for every held key, with its shard's lock held.
func (t table) each(ctx context.Context, f func(*locktable.Holding)) error {
	return t.eachBy(readAtOnce, ctx.Err, f)
}

// eachBy reads so many keys under one hold of a lock. It calls before ahead of each portion, without a
// lock, and ends with the first error of that.
func (t table) eachBy(portion int, before func() error, f func(*locktable.Holding)) error {
	var list *locktable.Listing
	var more bool
	begin := func(s *locktable.Shard) { list, more = s.List(), true }
	readPortion := func(*locktable.Shard) { more = list.Next(portion, f) }
	for i := range t.Shards() {
		t.Read(i, begin)
		for more {
			err := before()
			if err != nil {
				return err
			}
			t.Read(i, readPortion)
		}
	}
	return nil
}
