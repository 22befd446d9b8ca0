package machine

import "time"

// The conditions of a fast release (SPEC.md 13.24).
const (
	leastSureLease   = time.Second
	oldestSureAnswer = time.Second // no node announces that the active role has moved
)

// isSure reports whether nothing suggests that the lock could have ended at the servers. Only then may a block go on
// without the answer to its release, which is the last chance to tell its caller of a loss.
func (g *Grant) isSure() bool {
	m := g.m
	isCalm := g.troubles == m.pool.troubles && m.now-g.confirmedAt <= oldestSureAnswer
	return isCalm && g.state == grantHeld && g.expires-m.now >= leastSureLease && !m.isClosed()
}

// makeFast lets the first caller of a release wait only until the first copy is in the kernel. From there the copy
// arrives even if the process exits at once.
func (d *delivery) makeFast() {
	d.isFast = true
	d.lastConn.unwrittenFast = append(d.lastConn.unwrittenFast, d)
	d.addUnawaited()
}

func (d *delivery) letBlockGoOn() {
	if d.isFast && !d.hasGoneOn && !d.isDone {
		d.hasGoneOn = true
		call := d.callers.pop()
		d.weigh()
		d.m.closing.review()
		d.m.finish(call, nil)
	}
}
