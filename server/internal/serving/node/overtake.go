package node

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// The answer to a release needs no flush, but it would wait for one behind the grants of the client's other callers. So
// a grant that waits for the disk takes its place in the stream as late as it can: when it is committed, or before any
// answer other than that to a release. Its lease then loses the time by which it was overtaken (SPEC.md 3.3).

// mostUnplaced bounds the search for a token, and what MaxOutbound doesn't count.
const mostUnplaced = 256

// unplaced has the grants of a connection that have no place in its buffer yet, in order. The outbound's lock guards it.
type unplaced struct {
	grants []unplacedGrant
	keys   []byte

	// overtakenAt is when the latest release was read whose answer has passed them.
	overtakenAt locktable.Time
}

type unplacedGrant struct {
	pendingGrant
	keyLen int
	pos    uint64 // in the log
	lease  time.Duration
	at     locktable.Time // when so much of the lease was left
}

// postpone keeps a grant that has to wait for the disk. It reports false if the grant must take its place at once.
func (o *outbound) postpone(key []byte, g unplacedGrant, t *toFlush) bool {
	commits := &o.c.n.commits
	if o.c.n.durability != contract.Disk || g.pos <= commits.position() {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	u := &o.unplaced
	if len(u.grants) == mostUnplaced || !o.accept(o.buf, t) || o.closed {
		return false
	}
	g.keyLen = len(key)
	u.grants, u.keys = append(u.grants, g), append(u.keys, key...)
	o.granted, o.needsFlush = true, true
	return true
}

// overtake reports whether the answer to the release of a token may pass the unplaced grants, and notes that it does.
// Called with o.mu held.
func (o *outbound) overtake(token uint64) bool {
	u := &o.unplaced
	if slices.ContainsFunc(u.grants, func(g unplacedGrant) bool { return g.token == token }) {
		return false
	}
	u.overtakenAt = locktable.Time(o.c.lastRead.Load())
	return true
}

// placeAll gives all unplaced grants their places. Called with o.mu held.
func (o *outbound) placeAll() { o.place(len(o.unplaced.grants)) }

// placeCommitted does so for those that need not wait any longer.
func (o *outbound) placeCommitted() {
	grants, committed := o.unplaced.grants, o.c.n.commits.position()
	count := 0
	for count < len(grants) && grants[count].pos <= committed {
		count++
	}
	o.place(count)
}

func (o *outbound) place(count int) {
	if count == 0 {
		return
	}
	u := &o.unplaced
	keys := u.keys
	for _, g := range u.grants[:count] {
		o.awaitCommit(g.pos, false)
		g.start = len(o.buf)
		o.buf = protocol.AppendGrant(o.buf, keys[:g.keyLen], g.token, leaseAt(u.overtakenAt, g.lease, g.at))
		g.end = len(o.buf)
		o.grants = append(o.grants, g.pendingGrant)
		keys = keys[g.keyLen:]
	}
	u.grants = u.grants[:copy(u.grants, u.grants[count:])]
	u.keys = u.keys[:copy(u.keys, keys)]
}

// leaseAt returns what is left at a time of a lease that began at another. It never grows.
func leaseAt(now locktable.Time, lease time.Duration, began locktable.Time) time.Duration {
	if now <= began {
		return lease
	}
	return max(0, lease-time.Duration(now-began)).Truncate(time.Millisecond)
}
