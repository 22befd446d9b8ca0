package outbox

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// With the durability Disk, a grant waits for a flush, and the answer to a release waits only for a write. A client's
// callers share a connection, so in a strict order most releases would wait for the flush of another caller's grant.
// Therefore a new grant is postponed: its line enters the buffer only when the grant is committed, or when an answer
// follows that is not a release. Until then, the answers to releases pass the grant (SPEC.md 3.3).

// mostPostponed bounds the search for a token, and the memory that Size doesn't count.
const mostPostponed = 256

// Grant is a new grant whose line was not sent yet. It must be undone if the connection ends before that (SPEC.md 6.5).
type Grant struct {
	Token  uint64
	Freed  locktable.Time // see locktable.Effect
	Waited bool           // the grant was not made at once, so the client may have died since it sent the request

	place      locktable.Place
	start, end int // of its line
}

// postponed has the grants of a connection whose lines are not in the buffer yet, in order.
type postponed struct {
	grants   []postponedGrant
	keys     []byte         // of all these grants, one after the other
	passedAt locktable.Time // when the node read the latest release whose answer has passed them
}

type postponedGrant struct {
	Grant
	keyLen int
	pos    uint64         // that it waits for
	lease  time.Duration  // what was left of its lease
	at     locktable.Time // at this time
}

// PutGrant adds the answer to an effect of the kind Granted, which the table has made at the time `made`. The answer waits
// for pos. PutGrant drops the answer and reports false if the outbox is closed.
//
// A client counts a lease from the sending of any request that was answered before the grant (SPEC.md 13.11). lastRead is
// when the node last read from the connection. If that was after the grant was made, the client may begin to count that
// much later, so it is told a lease that is that much shorter.
func (o *Outbox) PutGrant(e *locktable.Effect, pos uint64, made, lastRead locktable.Time, waited bool) bool {
	lease := leaseLeft(e.Lease, made, lastRead)
	// A repeated grant is never undone, because the client may have got it before.
	isNew := !e.Repeat
	if isNew && o.mayPostpone(pos) {
		p := &o.postponed
		grant := Grant{Token: e.Token, Freed: e.Freed, Waited: waited, place: e.Place}
		p.grants = append(p.grants, postponedGrant{grant, len(e.Key), pos, lease, max(made, lastRead)})
		p.keys = append(p.keys, e.Key...)
		o.wantsFlush = true
		return true
	}
	start := len(o.Open(pos))
	if o.Closed {
		return false
	}
	o.lines = protocol.AppendGrant(o.lines, e.Key, e.Token, lease)
	if isNew {
		o.grants = append(o.grants, Grant{e.Token, e.Freed, waited, e.Place, start, len(o.lines)})
	}
	return true
}

func (o *Outbox) mayPostpone(pos uint64) bool {
	waitsForDisk := o.marks.durability == contract.Disk && pos > o.marks.Committed.Load()
	return waitsForDisk && !o.Closed && len(o.postponed.grants) < mostPostponed
}

// OpenForChange is Open for the answer to a release, keep, cancel, finish or untie. code is that of the refusal, or 0.
// lastRead is when the node last read from the connection.
func (o *Outbox) OpenForChange(pos uint64, r *protocol.Request, code protocol.Code, lastRead locktable.Time) []byte {
	hasReleased := r.Op == protocol.OpRelease && code == 0
	if !hasReleased || o.marks.durability != contract.Disk {
		return o.Open(pos)
	}
	p := &o.postponed
	// A client must hear of a grant before it hears that this grant was released.
	releasesPostponed := slices.ContainsFunc(p.grants, func(g postponedGrant) bool { return g.Token == r.Token })
	if releasesPostponed {
		o.appendPostponed(len(p.grants))
	} else {
		p.passedAt = lastRead
	}
	// If a power cut loses the release, the lock returns for the rest of its lease. That gives no second holder, because
	// the next grant of the key follows in the same file, and waits for its own flush.
	o.await(pos, true)
	o.expect(0)
	return o.lines
}

// committedPostponed returns how many of the postponed grants are committed, counted from the first.
func (o *Outbox) committedPostponed() int {
	grants := o.postponed.grants
	committed := o.marks.Committed.Load()
	count := 0
	for count < len(grants) && grants[count].pos <= committed {
		count++
	}
	return count
}

// appendPostponed appends the lines of the first postponed grants to the buffer.
func (o *Outbox) appendPostponed(count int) {
	if count == 0 {
		return
	}
	p := &o.postponed
	keys := p.keys
	for _, g := range p.grants[:count] {
		o.await(g.pos, false)
		// The client may count the lease from a release that has passed the grant; see PutGrant.
		lease := leaseLeft(g.lease, g.at, p.passedAt)
		o.expect(0)
		g.start = len(o.lines)
		o.lines = protocol.AppendGrant(o.lines, keys[:g.keyLen], g.Token, lease)
		g.end = len(o.lines)
		o.grants = append(o.grants, g.Grant)
		keys = keys[g.keyLen:]
	}
	p.grants = p.grants[:copy(p.grants, p.grants[count:])]
	p.keys = p.keys[:copy(p.keys, keys)]
}

// leaseLeft returns what is left at the time `now` of a lease that runs since `began`. It is never more than the lease.
func leaseLeft(lease time.Duration, began, now locktable.Time) time.Duration {
	if now <= began {
		return lease
	}
	return max(0, lease-time.Duration(now-began)).Truncate(time.Millisecond)
}
