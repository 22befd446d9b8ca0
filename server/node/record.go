package node

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/audit"
	"github.com/stile-lock/stile/server/internal/past"
	"github.com/stile-lock/stile/server/locktable"
)

// The record of who held what: every node remembers the latest grants, and the node that ends a
// grant or refuses a request writes that into its audit log.

// noteEnd is called by the lock table, with the shard's lock held.
func (sh *shard) noteEnd(e *locktable.Ending) {
	sh.past.Add(e)
	if log := sh.n.cfg.Audit; !e.Copied && log.Wants(e.Key) {
		g := past.GrantOf(e)
		entry := entryOf(&g, sh.n.wall())
		log.Add(e.Key, &entry)
	}
}

func entryOf(g *past.Grant, wall wall) audit.Entry {
	e := audit.Entry{
		Time: wall.at(g.Until), Token: g.Token, Value: g.Value, Waited: g.Waited, Held: time.Duration(g.Until - g.Since),
		Ended: g.How.String(), By: g.By,
	}
	if g.Finished {
		e.Ended = "done"
	} else if g.How == locktable.EndedByMerge {
		e.Ended = "lost-in-merge"
	}
	if g.Owner != nil {
		e.Account, e.Client = g.Owner.Account, g.Owner.Client
	}
	return e
}

// audit notes a refusal. A hello has no key, and its name is left out: it may be a secret in the
// wrong place.
func (c *conn) audit(op protocol.Op, key []byte, code protocol.Code) {
	if op == protocol.OpHello {
		key = nil
	}
	if log := c.n.cfg.Audit; log.Wants(key) {
		e := audit.Entry{Time: time.Now(), Op: op, Code: code, Remote: c.nc.RemoteAddr()}
		if a := c.account.Load(); a != nil {
			e.Account = a.Name
		}
		if name := c.name.Load(); name != nil {
			e.Client = *name
		}
		log.Add(key, &e)
	}
}

// Past returns the latest grants that have ended, of the keys that match, the last one first. more
// tells that the node remembers more than `most`.
func (n *Node) Past(match func(key []byte) bool, most int) (lines []audit.Line, more bool) {
	type found struct {
		key []byte
		past.Grant
	}
	var all []found
	earliest := locktable.Time(math.MinInt64) // that may still be among the result
	for _, sh := range n.shards {
		sh.mu.Lock()
		sh.past.Each(match, func(key []byte, g *past.Grant) {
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
		line.Approximate = n.sync && f.Copied && f.Until < readsLogUntil
		lines = append(lines, line)
	}
	return lines, len(all) > most
}

// readsLogUntil is when a node that has started has read the log. The times in that come from a
// clock that stands still during an outage.
const readsLogUntil = locktable.Time(5 * time.Second)

// Started is since when the node has seen grants end.
func (n *Node) Started() time.Time { return n.wall().at(0) }

// NoteForbiddenBreak writes into the audit log that an account has tried to break another's lock.
func (n *Node) NoteForbiddenBreak(key []byte, account string, remote fmt.Stringer) {
	if log := n.cfg.Audit; log.Wants(key) {
		log.Add(key, &audit.Entry{Time: time.Now(), Account: account, Break: true, Code: protocol.CodeForbidden, Remote: remote})
	}
}

// AuditDropped is the number of lines that the audit log lacks.
func (n *Node) AuditDropped() uint64 { return n.cfg.Audit.Dropped() }
