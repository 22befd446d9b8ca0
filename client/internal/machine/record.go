package machine

import (
	"errors"
	"fmt"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// RecordLimits names the settings that limit a record.
const RecordLimits = "the account's max-lease or, below cluster version 5, the servers' --max-lease"

// recordMayLack is how much earlier than its period a record may end. The machines' clocks may differ by as much.
const recordMayLack = 5 * time.Second

// record is what an F leaves on a key when a job is done (SPEC.md 13.23).
type record struct {
	value []byte // escaped
	until Time
	// closesAt is when a closed client gives it up.
	closesAt Time
}

func (r *record) appendRequest(out []byte, g *Grant) []byte {
	left := max(RoundUp(r.until-g.m.now), time.Millisecond)
	return protocol.AppendFinish(out, []byte(g.key), g.token, left, r.value)
}

// checkLease returns an error if the lease in the answer to the F is too short for the period.
func (r *record) checkLease(now Time, lease time.Duration) error {
	early := r.until - now - lease
	if early <= recordMayLack {
		return nil
	}
	return fmt.Errorf("%w: the server ends the record %v before the period: raise %s", errors.ErrUnsupported, early.Round(time.Second), RecordLimits)
}

// EndJob takes note that the job of a lock is done, so that its MaxHold and its renewal end. It reports whether the
// lock was lost while its grant may still stand.
func (m *Machine) EndJob(g *Grant) (isRevoked bool) {
	g.check()
	g.maxHold = 0
	m.StopRenewal(g)
	return g.isRevoked
}

// Record turns a grant into a record that lasts for left.
//
// A release after the F would open the period again, and a keep would change its end. So the lock is detached, and
// the F is sent for a copy that nobody else has.
func (m *Machine) Record(call *Call, g *Grant, value string, left time.Duration) {
	g.check()
	last := m.newGrant(g.key, g.token)
	last.origin = g.origin
	last.expires = g.expires
	last.wholeLease = g.wholeLease
	if g.state == grantHeld || g.cause == ErrClosed {
		g.isPassedOn = true // a lock that the closing has ended could still be released
	} else {
		last.state = g.state
		last.cause = g.cause
	}
	g.end(ErrDetached)
	k := last.newKeep(call, keepRecord)
	k.record = &record{value: protocol.AppendEscaped(nil, value), until: m.now + left, closesAt: Never}
	if m.isClosed() {
		k.outlastClose()
	}
}

// outlastClose gives a record a short time after the closing. Without the record, the key would stay held for its
// lease, and then the job would run again.
func (k *keep) outlastClose() {
	if k.grant.state != grantHeld {
		k.giveUp(ErrClosed)
		return
	}
	k.record.closesAt = k.m.now + closeGrace
	k.call.IsLate = true
	k.m.closing.reconnect()
	if k.request != nil { // there is no time to learn whether its connection is silent
		k.failed.add(k.request.conn)
		k.dropped(k.request, ErrClosed)
	}
	k.sentAt = 0
	k.wake()
}

// closesAt returns when the closing of the client ends the keep.
func (k *keep) closesAt() Time {
	switch {
	case k.kind == keepRecord:
		return k.record.closesAt
	case k.m.isClosed():
		return 0
	}
	return Never
}

// KeepForPeriod is Record for a share, and for servers without values: the key stays held for left, also after the
// end of the process.
func (m *Machine) KeepForPeriod(call *Call, g *Grant, left time.Duration) {
	g.untie()
	inner := m.delegate(call, func(inner *Call) {
		g.reportEnd() // the end of this lease is no loss
		m.finish(call, inner.failure)
	})
	g.keepFor(inner, left)
}
