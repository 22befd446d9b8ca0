package listing

import (
	"bytes"
	"cmp"
	"container/heap"
	"slices"
)

// rankedKey is a key with the number that it is ranked by.
type rankedKey struct {
	key []byte
	by  int64
}

// compareRanks puts higher numbers first, and equal ones in the order of their keys.
func compareRanks(a, b rankedKey) int {
	if a.by != b.by {
		return cmp.Compare(b.by, a.by)
	}
	return bytes.Compare(a.key, b.key)
}

// ranking keeps the first keys of all that it is offered, in memory that does not grow with their number.
type ranking struct {
	most int
	kept lastOnTop // a heap, once it has `most`
}

// offer copies the key if it is among the first so far.
func (r *ranking) offer(key []byte, by int64) {
	switch {
	case len(r.kept) < r.most:
		r.kept = append(r.kept, rankedKey{bytes.Clone(key), by})
		if r.full() {
			heap.Init(&r.kept)
		}
	case r.most > 0 && by >= r.kept[0].by && compareRanks(rankedKey{key, by}, r.kept[0]) < 0:
		r.kept[0] = rankedKey{append(r.kept[0].key[:0], key...), by}
		heap.Fix(&r.kept, 0)
	}
}

// full reports whether keys may have been left out.
func (r *ranking) full() bool { return len(r.kept) == r.most }

// keys returns the keys in order. No key may be offered afterwards.
func (r *ranking) keys() (keys [][]byte) {
	slices.SortFunc(r.kept, compareRanks)
	seen := make(map[string]bool, len(r.kept)) // a key that was released and granted again may be there twice
	for _, k := range r.kept {
		if !seen[string(k.key)] {
			seen[string(k.key)] = true
			keys = append(keys, k.key)
		}
	}
	return keys
}

// lastOnTop implements heap.Interface.
type lastOnTop []rankedKey

func (h *lastOnTop) Len() int           { return len(*h) }
func (h *lastOnTop) Less(i, j int) bool { return compareRanks((*h)[i], (*h)[j]) > 0 }
func (h *lastOnTop) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *lastOnTop) Push(x any)         { *h = append(*h, x.(rankedKey)) }

func (h *lastOnTop) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
