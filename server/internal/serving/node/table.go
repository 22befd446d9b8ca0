package node

import (
	"sync"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// Table is the node's lock table as the cluster uses it. With the tokens, which package
// fencing has, it is a contract.Table.
type Table struct{ n *Node }

// Table returns the node's lock table.
func (n *Node) Table() Table { return Table{n} }

// Now is the time of the table.
func (t Table) Now() locktable.Time { return t.n.now() }

// Shards is the number of shards.
func (t Table) Shards() int { return shardCount }

// ShardOf is the shard of the keys with the hash.
func (t Table) ShardOf(keyHash uint64) int { return t.n.shardOf(keyHash) }

// With calls f with the shard's lock held, and delivers what f has caused.
func (t Table) With(shard int, f func(*locktable.Shard)) {
	flush := flushes.Get().(*toFlush)
	sh := t.n.shards[shard]
	sh.lock(flush)
	f(sh.table)
	sh.unlock()
	flush.flush()
	flushes.Put(flush)
}

// flushes keeps With from allocating: a standby calls it for each change.
var flushes = sync.Pool{New: func() any { return new(toFlush) }}

// NewShard returns an empty shard with the settings of the node.
func (t Table) NewShard(int) *locktable.Shard { return locktable.New(t.n.tableConfig) }

// SetLog sets the log that changes are appended to; nil: they are not replicated.
func (t Table) SetLog(log *replication.Log) {
	t.n.commits.log.Store(log)
	for _, sh := range t.n.shards {
		sh.mu.Lock()
		sh.out.SetLog(log)
		sh.refusals = nil
		sh.mu.Unlock()
	}
	t.n.commits.progressed.fire()
}

// SetMode changes how requests are answered. When it returns, no request is answered by
// the earlier mode any more. active is the address that clients are redirected to.
func (t Table) SetMode(mode contract.Mode, active string) {
	var flush toFlush
	for _, sh := range t.n.shards {
		sh.lock(&flush)
		sh.active = []byte(active)
		sh.changeMode(mode)
		sh.unlock()
		flush.flush()
	}
	if t.n.forwarder != nil {
		t.n.forwarder.NoteChange()
	}
	if mode == contract.Redirect {
		t.n.closeForwarded()
	}
	if mode == contract.Serve {
		t.n.slots.each(func(c *conn) { c.firstRefusal.forget() })
	}
}

// changeMode lets held requests go on (see conn.lockShard). Called with the lock held.
func (sh *shard) changeMode(mode contract.Mode) {
	sh.admit.SetMode(sh.n.now(), mode, sh.out.Deliver)
	sh.admissionChanged.fire()
}
