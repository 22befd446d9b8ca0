package node

import (
	"bytes"
	"cmp"
	"container/heap"
	"slices"
)

// lead is a key with the number that it is ranked by.
type lead struct {
	key []byte
	by  int64
}

// compareLeads puts higher numbers first, and equal ones in the order of their keys.
func compareLeads(a, b lead) int {
	if a.by != b.by {
		return cmp.Compare(b.by, a.by)
	}
	return bytes.Compare(a.key, b.key)
}

// leaders keeps the first keys of all that it is offered, in memory that does not grow with their number.
type leaders struct {
	most int
	kept lastOnTop // a heap, once it has `most`
}

// offer copies the key if it is among the first so far.
func (l *leaders) offer(key []byte, by int64) {
	switch {
	case len(l.kept) < l.most:
		l.kept = append(l.kept, lead{bytes.Clone(key), by})
		if l.full() {
			heap.Init(&l.kept)
		}
	case l.most > 0 && by >= l.kept[0].by && compareLeads(lead{key, by}, l.kept[0]) < 0:
		l.kept[0] = lead{append(l.kept[0].key[:0], key...), by}
		heap.Fix(&l.kept, 0)
	}
}

// full reports whether keys may have been left out.
func (l *leaders) full() bool { return len(l.kept) == l.most }

// keys returns the keys in order. No key may be offered afterwards.
func (l *leaders) keys() (keys [][]byte) {
	slices.SortFunc(l.kept, compareLeads)
	seen := make(map[string]bool, len(l.kept)) // a key that was released and granted again may be there twice
	for _, lead := range l.kept {
		if !seen[string(lead.key)] {
			seen[string(lead.key)] = true
			keys = append(keys, lead.key)
		}
	}
	return keys
}

// lastOnTop implements heap.Interface.
type lastOnTop []lead

func (h *lastOnTop) Len() int           { return len(*h) }
func (h *lastOnTop) Less(i, j int) bool { return compareLeads((*h)[i], (*h)[j]) > 0 }
func (h *lastOnTop) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *lastOnTop) Push(x any)         { *h = append(*h, x.(lead)) }

func (h *lastOnTop) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
