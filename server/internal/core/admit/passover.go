package admit

import (
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// A frozen client would be granted a key once for each of its requests, and each grant would stall the key for a
// whole lease. So when a silent client has stalled a key, the node passes over its other requests for that key
// (SPEC.md 6.8). Their answer is no-active, after which every client asks again, however long it has slept. Closing its
// connections would be simpler, but a released client then fails the call that finds the expired grant.

// PassedOverText explains that answer.
const PassedOverText = "this client was silent, and let its lease of the key run out: ask again"

func (s *Shard) stalled(stall *locktable.Stall) {
	passedOver := 0
	for _, session := range s.node.Clients.ofFrozenHolder(s.Table.Now(), stall) {
		passedOver += s.Table.PassOver(session, stall.Key)
		passedOver += s.deferrals.passOver(session, stall.Key)
	}
	if s.node.OnStall != nil {
		s.node.OnStall(stall, passedOver)
	}
}

// passOver ends the deferred acquires, which would take the places of the waiters. It returns their number.
func (d *deferrals) passOver(session locktable.Session, key []byte) (ended int) {
	b := d.backlogOf(session, key)
	if b == nil {
		return 0
	}
	for _, q := range b.requests {
		if q.kind == 0 && len(q.Nonce) > 0 {
			d.settle(q, locktable.PassedOver, protocol.CodeNoActive)
			ended++
		}
	}
	return ended
}
