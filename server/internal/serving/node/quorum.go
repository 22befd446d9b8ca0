package node

import "github.com/stile-lock/stile/server/internal/core/contract"

// Reset implements quorum.Table.
func (t Table) Reset() {
	t.n.slots.each(func(c *conn) {
		o := &c.out
		o.mu.Lock()
		o.discard()
		o.mu.Unlock()
		c.cutOff("this node is no longer active, and no majority has confirmed its latest changes")
	})
	t.n.commits.takeAwaiting(nil)
}

// barrier has the next answer wait until this node has proved that it is still active, although the
// answer tells of no change: another node may have changed the table. Called with the lock held.
func (sh *shard) barrier() {
	if sh.log != nil && sh.n.durability == contract.Quorum {
		sh.pos = sh.log.Barrier()
		sh.toFlush.logGrew = sh.n
	}
}
