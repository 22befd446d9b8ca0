package listing

import (
	"bytes"
	"context"
	"iter"
	"math"
	"sort"
	"strings"
)

// spareKeys is how many more keys than its limit a first page collects, as some are released meanwhile.
const spareKeys = 1000

// Candidates are the keys from which a page is filled.
type Candidates struct {
	// Keys are in bytewise order, and belong to the caller. Some may have been released since they were read.
	Keys iter.Seq[[]byte]

	last  []byte // of Keys, if further keys may follow; else nil
	index *index // that Keys come from, or nil
}

// Next returns the After of the next page, nil if there is none. full is the last key of a page that has reached its
// limit, or nil. So a page whose candidates were all released still leads to the next one.
func (c Candidates) Next(full []byte) []byte {
	if full == nil {
		return bytes.Clone(c.last)
	}
	if c.index != nil {
		c.index.expect(full)
	}
	return bytes.Clone(full)
}

// Page returns the candidates for a page of up to limit keys. A key that is granted after the first page of a
// listing was asked for may be missing.
func (l *Lister) Page(ctx context.Context, of Selection, limit int) (Candidates, error) {
	if len(of.After) == 0 && l.table.isLarge() {
		// Most listings end with their first page, which needs no index.
		first := min(limit, math.MaxInt-spareKeys) + spareKeys
		found, err := newSurvey(l.table, of, 0, first).run(ctx)
		return found.candidates(of), err
	}
	keys, err := l.index.sorted(ctx, of.After)
	prefix, after := string(of.Prefix), string(of.After)
	start := sort.Search(len(keys), func(i int) bool { return keys[i] >= prefix && keys[i] > after })
	withPrefix := func(yield func([]byte) bool) {
		for _, key := range keys[start:] {
			if !strings.HasPrefix(key, prefix) || !yield([]byte(key)) {
				return
			}
		}
	}
	return Candidates{Keys: of.filter(withPrefix), index: &l.index}, err
}

// RecentPage is Page for a viewer. In a large table a short page is chosen by a recent scan, so it lacks the keys
// that were granted since.
func (l *Lister) RecentPage(ctx context.Context, of Selection, limit int, by Viewer) (Candidates, Scan, error) {
	if !l.sharesScans(of, limit, by) {
		c, err := l.Page(ctx, of, limit)
		return c, Scan{}, err
	}
	found, scan, err := l.scans.recent(ctx, of, by)
	return found.candidates(of), scan, err
}

func (f *findings) candidates(of Selection) Candidates {
	c := Candidates{Keys: of.filter(clones(f.first))}
	if f.more {
		c.last = f.first[len(f.first)-1]
	}
	return c
}

// filter applies Only, also to the findings of a scan: an account may have lost keys since.
func (s Selection) filter(keys iter.Seq[[]byte]) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for key := range keys {
			leftOut := s.Only != nil && !s.Only(key)
			if !leftOut && !yield(key) {
				return
			}
		}
	}
}

// clones copies keys that other callers share.
func clones(keys [][]byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, key := range keys {
			if !yield(bytes.Clone(key)) {
				return
			}
		}
	}
}
