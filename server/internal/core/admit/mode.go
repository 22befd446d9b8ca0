package admit

import (
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// ByMode has the rules that depend on the node's mode alone, for one shard of the lock table.
type ByMode struct {
	Table *locktable.Shard
	Mode  contract.Mode // only SetMode changes it
}

// Undecided reports whether nobody can know the answer to a request before the mode changes.
func (m *ByMode) Undecided() bool { return m.Mode == contract.Hold || m.Mode == contract.Freeze }

// Refusal is the code that the mode refuses acquires and watches with. It is 0 if the mode serves or
// redirects them.
func (m *ByMode) Refusal() protocol.Code {
	switch m.Mode {
	case contract.Hold, contract.Freeze, contract.Refuse:
		return protocol.CodeNoActive
	case contract.Ending:
		return protocol.CodeStopping
	}
	return 0
}

// Apply does what a release, keep, cancel or finish asks for, unless the mode refuses it. It returns the
// lease that a keep or finish got, or the code of the refusal. The mode must not be Redirect.
func (m *ByMode) Apply(now locktable.Time, s locktable.Session, r *protocol.Request) (lease time.Duration, code protocol.Code) {
	return m.apply(now, locktable.Keeper{Session: s}, r)
}

func (m *ByMode) apply(now locktable.Time, who locktable.Keeper, r *protocol.Request) (lease time.Duration, code protocol.Code) {
	code = m.Refusal()
	// A node that ends still accepts releases, so that the key is free for the next one.
	lastChanges := m.Mode == contract.Ending && !m.Table.Standby()
	if code != 0 && !lastChanges {
		return 0, code
	}
	held := true
	switch r.Op {
	case protocol.OpRelease:
		held = m.Table.Release(now, r.Key, r.Token)
	case protocol.OpKeep:
		lease, held = m.Table.KeepAs(now, who, r.Key, r.Token, r.Lease)
	case protocol.OpFinish:
		lease, held = m.Table.FinishAs(now, who, r.Key, r.Token, r.Lease, unescaped(r.Value))
	case protocol.OpUntie:
		held = m.Table.UntieAs(now, who.Owner, r.Key, r.Token)
	case protocol.OpCancel:
		m.Table.Cancel(now, r.Key, locktable.MakeNonce(r.Nonce))
	}
	if !held {
		return 0, protocol.CodeNotHeld
	}
	return lease, 0
}

// Break ends the grant of a key as an operator asks; see [locktable.Shard.BreakBy]. It reports false,
// and changes nothing, if this node can't change its table.
func (m *ByMode) Break(now locktable.Time, key []byte, token uint64, by string) (holder, next uint64, ok bool) {
	if m.Mode != contract.Serve {
		return 0, 0, false
	}
	holder, next = m.Table.BreakBy(now, key, token, by)
	return holder, next, true
}

// SetMode changes the mode, and answers waiting clients if they can't be granted their keys in the new
// one.
func (m *ByMode) SetMode(now locktable.Time, mode contract.Mode) {
	m.Mode = mode
	m.Table.Freeze(mode == contract.Freeze)
	switch mode {
	case contract.Hold, contract.Freeze:
	case contract.Serve:
		m.Table.Serve(now)
	case contract.Redirect:
		m.Table.EndSessions(now, locktable.Moved, 0)
	default:
		m.Table.EndSessions(now, locktable.Refused, m.Refusal())
	}
}

// Advance ends leases and waits that are due, about `most` of them; see [locktable.Shard.Advance]. It
// reports whether more are due. In the mode Freeze it does nothing.
func (m *ByMode) Advance(now locktable.Time, most int) (more bool) {
	return m.Mode != contract.Freeze && m.Table.Advance(now, most)
}

// Next is when Advance is due.
func (m *ByMode) Next() locktable.Time {
	if m.Mode == contract.Freeze {
		return locktable.Never
	}
	return m.Table.Next()
}

// SetMode is that of ByMode. It first does what had to wait for the end of the mode Freeze.
func (s *Shard) SetMode(now locktable.Time, mode contract.Mode, deliver func()) {
	if s.rulesUnchecked && mode != contract.Freeze {
		s.endForbidden(now)
		deliver()
	}
	s.ByMode.SetMode(now, mode)
	if mode == contract.Serve {
		s.repeatExits(now, deliver)
	}
	s.deferrals.markAllDue()
}

// HoldUntil returns until when the request waits at its connection, and all later lines with it, so that
// their answers keep their order. A time that has passed means that it is admitted now. The answer may
// change with each SetMode.
func (s *Shard) HoldUntil(r *Request) locktable.Time {
	if !s.Undecided() {
		return r.Read
	}
	until := r.Read + locktable.Time(s.node.HoldFor)
	if r.Op == protocol.OpAcquire && r.Wait > 0 {
		until = min(until, r.Read+locktable.Time(r.Wait))
	}
	return until
}
