package node

import (
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// watch passes a W to the lock table, also one that is to be refused with a code: the table keeps
// the answers for a key in order.
func (c *conn) watch(now locktable.Time, refusal protocol.Code) bool {
	if !c.addPending() {
		return false
	}
	r, sh := &c.req, c.n.shardOfKey(c.req.Key)
	if refusal != 0 {
		sh.lock(&c.toFlush)
		sh.table.RefuseWatch(now, c.session, 0, r.Key, refusal)
	} else {
		now = c.lockShard(sh, now)
		if !sh.admit.Watch(now, r) {
			c.pending.Add(-1)
			c.redirect(sh)
		}
	}
	sh.unlock()
	return true
}

// deliverSightings appends the answers to watches to the buffers of their connections. Called with
// the lock held, after outbox.Shard.Deliver.
func (sh *shard) deliverSightings() {
	sightings := sh.out.Sightings()
	for i := range sightings {
		if c := sh.n.slots.connOf(sightings[i].Session); c != nil {
			c.out.tell(sh, &sightings[i])
		}
	}
}

// tell appends the answer to a watch. Called with the shard's lock held.
func (o *outbound) tell(sh *shard, v *locktable.Sighting) {
	o.c.pending.Add(-1)
	key := []byte(v.Key)
	pos := sh.out.PosOfAnswer(v.Kind, v.Code)
	switch v.Kind {
	case locktable.Seen:
		var buf [2 * protocol.MaxValue]byte
		value := protocol.AppendEscaped(buf[:0], v.Value)
		line := protocol.AppendHolder(o.open(pos), key, v.Token, v.Lease, v.Holders, value)
		o.close(o.withHolder(line, sh, key, v.Token), sh.toFlush)
	case locktable.Moved:
		o.moved(sh, protocol.OpWho, key)
	default:
		if v.Code != protocol.CodeNotHeld { // which is an ordinary answer here
			sh.refused(o.c, protocol.OpWho, key, v.Code)
		}
		text := o.c.explain(v.Code, v.Tag)
		o.close(protocol.AppendError(o.open(pos), protocol.OpWho, key, v.Code, text), sh.toFlush)
	}
}

// withHolder adds who is in the way to the answer at the end of buf (SPEC.md 4.9). token is the holder that the answer
// names, or 0. A script without a hello may compare whole lines, so it gets nothing more.
func (o *outbound) withHolder(buf []byte, sh *shard, key []byte, token uint64) []byte {
	if o.c.name.Load() == nil {
		return buf
	}
	holder, h := sh.admit.InTheWay(o.c.account.Load(), key)
	namesAnother := token != 0 && token != holder
	if holder == 0 || namesAnother {
		return buf
	}
	return protocol.WithHolding(buf, h)
}
