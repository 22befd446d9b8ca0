package node

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/stile-lock/stile/server/internal/core/history"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/storage/audit"
)

// configureHistory is called before the shards are made.
func (n *Node) configureHistory() {
	n.history.Durability = n.durability
	n.history.NoHistory = n.cfg.History == "off"
	if n.cfg.Audit != nil {
		n.history.Audit = n.auditEnd
	}
}

// HistoryOff reports whether the node is set to remember no grants, so that Past returns none.
func (n *Node) HistoryOff() bool { return n.history.NoHistory }

// Past returns the latest grants that have ended, of the keys that match, the last one first. more
// tells that the node remembers more than `most`.
func (n *Node) Past(match func(key []byte) bool, most int) (lines []audit.Line, more bool) {
	type found struct {
		key []byte
		history.Grant
	}
	var all []found
	earliest := locktable.Time(math.MinInt64) // that may still be among the result
	for _, sh := range n.shards {
		sh.mu.Lock()
		sh.history.Each(match, func(key []byte, g *history.Grant) {
			if g.Until >= earliest {
				all = append(all, found{bytes.Clone(key), *g})
			}
		})
		sh.mu.Unlock()
		slices.SortFunc(all, func(a, b found) int { return cmp.Or(cmp.Compare(b.Until, a.Until), cmp.Compare(b.Token, a.Token)) })
		if len(all) > most {
			all, earliest = all[:most+1], all[most].Until
		}
	}
	wall, lines := n.wall(), []audit.Line{}
	for _, f := range all[:min(most, len(all))] {
		e := entryOf(&f.Grant, wall)
		line := e.Line(f.key)
		line.Approximate = n.durability.AnswersWait() && f.Copied && f.Until < readsLogUntil
		lines = append(lines, line)
	}
	return lines, len(all) > most
}

// readsLogUntil is when a node that has started has read the log. The times in that come from a
// clock that stands still during an outage.
const readsLogUntil = locktable.Time(5 * time.Second)

// Started is since when the node has seen grants end.
func (n *Node) Started() time.Time { return n.wall().at(0) }
