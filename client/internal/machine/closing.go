package machine

import (
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// closeGrace is how long a closed client goes on with a release that no caller waits for, and with a record.
const closeGrace = 600 * time.Millisecond

// closing is the end of a client (SPEC.md 13.31). A closed client has connections only while a release or a record
// needs them, and opens them again for one that comes later.
type closing struct {
	m         *Machine
	stage     stage
	graceEnds Time
	timer     timer
}

type stage uint8

const (
	stageOpen stage = iota
	stageReleasing
	stageDisconnected
)

func (m *Machine) isClosed() bool { return m.closing.stage != stageOpen }

// IsDisconnected reports whether the client is closed, and needs no connection.
func (m *Machine) IsDisconnected() bool { return m.closing.stage == stageDisconnected }

// Close ends all calls but releases and records, and refuses new ones. Closing again does nothing.
//
// It releases no held lock, because the work may still be running, and the next holder would run beside it. It
// reports each one as lost, which asks that work to stop.
func (m *Machine) Close() {
	if m.isClosed() {
		return
	}
	// The youngest goes first, so that none of them is sent when the one before it ends.
	for m.acquires.all.len > 0 {
		m.acquires.all.tail.item.giveUp(ErrClosed)
	}
	m.timers.stop(&m.longWaits.timer)
	for _, g := range m.grants.all() {
		if g.isResumed() {
			g.end(ErrClosed)
			g.untie()
			g.claim.releaseClaim()
		}
	}

	m.closing.stage = stageReleasing
	for _, d := range slices.AppendSeq(slices.Clone(m.deliveries.owed), m.deliveries.all.all()) {
		if d.grant != nil && !d.isDone {
			d.grant.addOutstanding()
		}
	}
	for _, g := range m.grants.all() {
		g.revoke(ErrClosed)
	}
	for _, k := range slices.Collect(m.keeps.all()) {
		if k.kind == keepRecord {
			k.outlastClose()
		} else {
			k.end(ErrClosed, MayHaveHappened)
		}
	}
	m.endUnneededLifelines()
	m.closing.graceEnds = m.now + closeGrace
	m.closing.review()
}

// review has a closed client look whether it still needs its connections.
func (c *closing) review() {
	if c.stage == stageReleasing {
		c.m.soon(&c.timer, c)
	}
}

func (c *closing) onTimer() {
	m := c.m
	switch {
	case m.HasAwaitedWork():
	case m.now < c.graceEnds && m.deliveries.counts[weightGrace] > 0:
		m.timers.set(&c.timer, c, c.graceEnds)
	default:
		c.disconnect()
	}
}

// HasAwaitedWork reports whether a closed client keeps its connections beyond the grace: for a record, and for a
// release that has a caller or began after the closing.
func (m *Machine) HasAwaitedWork() bool {
	if m.deliveries.counts[weightAwaited] > 0 {
		return true
	}
	for k := range m.keeps.all() {
		if k.kind == keepRecord {
			return true
		}
	}
	return false
}

// weight says how long a delivery keeps the connections of a closed client.
type weight uint8

const (
	weightNone    weight = iota // a cancel, or a release that is not being sent
	weightGrace                 // a release that no caller waits for
	weightAwaited               // any other release
	weights
)

// weigh is called after each change that the weight depends on. A closed client asks for the counts after each
// release, and a search would take quadratic time.
func (d *delivery) weigh() {
	counts := &d.m.deliveries.counts
	counts[d.weight]--
	switch {
	case d.link.list == nil || d.op != protocol.OpRelease:
		d.weight = weightNone
	case d.isLate || d.callers.len > 0:
		d.weight = weightAwaited
	default:
		d.weight = weightGrace
	}
	counts[d.weight]++
}

func (c *closing) disconnect() {
	m := c.m
	q := &m.deliveries
	c.stage = stageDisconnected
	for _, d := range q.owed {
		d.isDone = true
		d.stopSending()
	}
	q.owed = nil
	m.timers.stop(&q.timer)
	for q.all.len > 0 {
		d := q.all.head.item
		switch {
		case d.hasGoneOn && d.pending > 0:
			d.isCutOff = true // its answer is read while the connection closes
			d.stopSending()
		case d.copies == 0:
			d.end(ErrClosed, DidNotHappen)
		default:
			d.end(ErrClosed, MayHaveHappened)
		}
	}
	m.pool.close()
}

// makeLate is for a release that begins after the closing. It is sent like any other, and then reports the closing.
func (d *delivery) makeLate() {
	d.isLate = true
	d.m.closing.reconnect()
}

func (c *closing) reconnect() {
	if c.stage == stageDisconnected {
		c.stage = stageReleasing
		c.m.pool.open()
	}
}

// lateWorkEnded gives the grace to what that work leaves, which is the release of a claim.
func (c *closing) lateWorkEnded() {
	c.graceEnds = c.m.now + closeGrace
	c.review()
}
