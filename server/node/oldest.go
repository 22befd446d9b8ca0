package node

import (
	"context"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/locktable"
)

// oldest has the time of the oldest grant, and that of the oldest request at the head of a
// queue, as of the latest scan of the lock table.
type oldest struct {
	mu            sync.Mutex
	scanAt        locktable.Time // the next scan is not before
	grant, waiter locktable.Time // Never: there is none
}

// scanShare limits scans to 1/scanShare of the time: a table of millions of keys is scanned
// every minute or so, however often Oldest is called.
const scanShare = 100

// Oldest returns the age of the oldest grant that is no record, and that of the oldest request at
// the head of a queue; 0 if there is none. With millions of keys the result may be minutes old.
func (n *Node) Oldest() (grant, waiter time.Duration) {
	o := &n.oldest
	o.mu.Lock()
	defer o.mu.Unlock()
	if began := n.now(); began >= o.scanAt {
		o.grant, o.waiter = locktable.Never, locktable.Never
		n.eachHolding(context.Background(), func(h *locktable.Holding) {
			if !h.Record {
				o.grant = min(o.grant, h.Since)
			}
			o.waiter = min(o.waiter, h.WaitingSince)
		})
		o.scanAt = n.now() + scanShare*(n.now()-began)
	}
	age := func(since locktable.Time) time.Duration { return max(0, time.Duration(n.now()-since)) }
	return age(o.grant), age(o.waiter)
}
