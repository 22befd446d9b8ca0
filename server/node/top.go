package node

import (
	"bytes"
	"cmp"
	"context"
	"slices"
)

// TopQuery says which keys Top returns.
type TopQuery struct {
	Prefix  []byte
	Most    int // how many busiest and how many longest
	Waiters int // how many waiters of each key

	Only func(key []byte) bool // as in Query
}

// Top returns the keys with the most waiters, and those that have been held for the longest
// time. In a large table they are chosen by a recent scan, unless the query has Only or a Most above 100.
func (n *Node) Top(ctx context.Context, q TopQuery) (busiest, longest []Key, err error) {
	busiest, longest, _, err = n.RecentTop(ctx, q, Viewer{Wait: true})
	return busiest, longest, err
}

// RecentTop is Top for a viewer. A scan only chooses the keys: what is told of each key is current.
func (n *Node) RecentTop(ctx context.Context, q TopQuery, by Viewer) (busiest, longest []Key, scan Scan, err error) {
	found, scan, err := n.findTop(ctx, q, by)
	if err != nil {
		return nil, nil, scan, err
	}
	wall := n.wall()
	look := func(chosen [][]byte) (keys []Key) {
		for i := 0; i < len(chosen) && len(keys) < q.Most; i++ {
			k, held := n.look(bytes.Clone(chosen[i]), q.Waiters, wall)
			if held && (q.Only == nil || q.Only(k.Key)) { // an account may have lost keys since the scan
				keys = append(keys, k)
			}
		}
		return keys
	}
	busiest, longest = look(found.busiest), look(found.longest)
	slices.SortStableFunc(busiest, func(a, b Key) int {
		return cmp.Or(b.Waiting-a.Waiting, bytes.Compare(a.Key, b.Key))
	})
	slices.SortStableFunc(longest, func(a, b Key) int {
		return cmp.Or(a.Since.Compare(b.Since), bytes.Compare(a.Key, b.Key))
	})
	return busiest, longest, scan, nil
}

// findTop reads the table, or takes the findings of a background scan.
func (n *Node) findTop(ctx context.Context, q TopQuery, by Viewer) (*findings, Scan, error) {
	of := selection{prefix: q.Prefix, only: q.Only}
	if n.sharesScans(of, q.Most, by) {
		return n.scans.recent(ctx, n, of, by)
	}
	found, err := n.newSurvey(of, q.Most, 0).run(ctx)
	return found, Scan{}, err
}
