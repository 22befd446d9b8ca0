package node

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/bits"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/history"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/outbox"
	"github.com/stile-lock/stile/server/internal/storage/audit"
)

// The node that ends a grant or refuses a request writes that into its audit log. In quorum mode it waits for the
// commit, because a line must not tell of what a later active node never learns.

// auditEnd is history.Config.Audit. It is called with the lock of the key's shard held.
func (n *Node) auditEnd(key []byte, g history.Grant) {
	if n.cfg.Audit.Wants(key) {
		entry := entryOf(&g, n.wall())
		n.cfg.Audit.Add(key, &entry)
	}
}

// SetSplit has the node mark what it records while another node may be active too.
func (n *Node) SetSplit(split bool) {
	if split != n.history.Split() {
		n.history.NoteSplit(n.now(), split)
	}
}

func entryOf(g *history.Grant, wall wall) audit.Entry {
	e := audit.Entry{
		Time: wall.at(g.Until), Token: g.Token, Value: g.Value, Waited: g.Waited, Held: time.Duration(g.Until - g.Since),
		Ended: g.How.String(), By: g.By, Uncertain: g.Uncertain,
	}
	if g.Finished {
		e.Ended = "done"
	} else if g.How == locktable.EndedByMerge {
		e.Ended = "lost-in-merge"
	}
	if g.Owner != nil {
		e.Account, e.Client = g.Owner.Account, g.Owner.Client
		if g.Owner.Addr.IsValid() {
			e.Remote = &g.Owner.Addr
		}
	}
	return e
}

// audit notes a refusal. A hello has no key, and its name is left out: it may be a secret in the
// wrong place.
func (c *conn) audit(op protocol.Op, key []byte, code protocol.Code) {
	if op == protocol.OpHello {
		key = nil
	}
	if c.n.cfg.Audit.Wants(key) {
		entry := c.entryOf(op, code)
		c.n.cfg.Audit.Add(key, &entry)
	}
}

func (c *conn) entryOf(op protocol.Op, code protocol.Code) audit.Entry {
	e := audit.Entry{Time: time.Now(), Op: op, Code: code, Remote: c.nc.RemoteAddr(), Stranger: !c.authorized.Load()}
	e.Uncertain = outbox.TellsOfTable(code) && c.n.history.Split()
	if a := c.account.Load(); a != nil {
		e.Account = a.Name
	}
	e.Client = c.clientName()
	if caller := c.httpCaller.Load(); caller != nil {
		e.Remote = caller
	}
	return e
}

// uncommittedRefusal is a line of the audit log that is true if a majority confirms a position in the log.
type uncommittedRefusal struct {
	audit.Entry
	key []byte
	pos uint64
}

// refused counts a refusal by the shard, and notes it. Called with the lock held.
func (sh *shard) refused(c *conn, op protocol.Op, key []byte, code protocol.Code) {
	sh.counts.refused[code]++
	if c.arrival != direct && code == sh.admit.Refusal() && c.refusedAgain(key) {
		c.shut() // behind the same address, another node may serve
	}
	awaitsCommit := sh.n.durability == contract.Quorum && sh.out.Log != nil && outbox.TellsOfTable(code)
	if awaitsCommit && sh.n.cfg.Audit.Wants(key) {
		sh.refusals = append(sh.refusals, uncommittedRefusal{c.entryOf(op, code), bytes.Clone(key), sh.out.Pos})
	} else {
		c.audit(op, key, code)
	}
}

// recordCommitted records the shard's events that are committed by now, and has Table.Committed come back for
// the others. Called with the lock held.
func (sh *shard) recordCommitted() {
	if sh.history.Waits() || len(sh.refusals) > 0 { // inlined into each request
		sh.recordWaiting()
	}
}

func (sh *shard) recordWaiting() {
	// In this order, a commit is either seen here, or sees the mark.
	n := sh.n
	if n.unrecorded.Load()&sh.bit == 0 {
		n.unrecorded.Or(sh.bit)
	}
	committed := n.commits.position()
	sh.history.Committed(committed)
	for ; len(sh.refusals) > 0 && sh.refusals[0].pos <= committed; sh.refusals = sh.refusals[1:] {
		n.cfg.Audit.Add(sh.refusals[0].key, &sh.refusals[0].Entry)
	}
}

// recordCommitted does that for all shards with events that wait.
func (n *Node) recordCommitted() {
	if n.durability != contract.Quorum {
		return
	}
	for marked := n.unrecorded.Swap(0); marked != 0; marked &= marked - 1 {
		sh := n.shards[bits.TrailingZeros64(marked)]
		sh.mu.Lock()
		sh.recordCommitted()
		sh.mu.Unlock()
	}
}

// auditHeld writes a line for each lock of a node that stops, unless another node is active and will write
// how the lock ends. It waits for the disk until ctx ends, and then counts the other locks as dropped.
func (n *Node) auditHeld(ctx context.Context) {
	_, active := n.Serving()
	if n.cfg.Audit == nil || active != "" {
		return
	}
	wall, began := n.wall(), n.now()
	for _, sh := range n.shards {
		// Slow clients may have used up the time, and a small table needs next to none.
		if ctx.Err() != nil && n.now()-began > locktable.Time(100*time.Millisecond) {
			sh.mu.Lock()
			n.cfg.Audit.Drop(sh.table.Grants())
			sh.mu.Unlock()
			continue
		}
		type held struct {
			key []byte
			history.Grant
		}
		var all []held
		sh.mu.Lock()
		now, uncommitted := n.now(), n.durability == contract.Quorum && sh.out.Pos > n.commits.position()
		uncertain := sh.table.Standby() || uncommitted || n.history.Split()
		sh.table.List().Next(math.MaxInt, func(k *locktable.Holding) {
			for _, h := range sh.table.Holders(k.Key, k.Holders) {
				if !h.Record && n.cfg.Audit.Wants(k.Key) { // a record has its line already
					g := history.Grant{Token: h.Token, Owner: h.Owner, Value: h.Value, Waited: h.Waited, Since: h.Since, Until: now, Uncertain: uncertain}
					all = append(all, held{bytes.Clone(k.Key), g})
				}
			}
		})
		sh.mu.Unlock()
		for i := range all {
			entry := entryOf(&all[i].Grant, wall)
			entry.Ended = ""
			n.cfg.Audit.AddOrWait(ctx, all[i].key, &entry)
		}
	}
}

// NoteForbiddenBreak writes into the audit log that an account has tried to break another's lock.
func (n *Node) NoteForbiddenBreak(key []byte, account string, remote fmt.Stringer) {
	if log := n.cfg.Audit; log.Wants(key) {
		log.Add(key, &audit.Entry{Time: time.Now(), Account: account, Break: true, Code: protocol.CodeForbidden, Remote: remote})
	}
}

// AuditDropped is the number of lines that the audit log lacks.
func (n *Node) AuditDropped() uint64 { return n.cfg.Audit.Dropped() }
