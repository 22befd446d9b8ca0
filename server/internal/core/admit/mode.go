package admit

import (
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// Undecided reports whether nobody can know the answer to a request before the mode changes.
func (s *Shard) Undecided() bool { return s.Mode == contract.Hold || s.Mode == contract.Freeze }

// Refusal is the code that the mode refuses acquires and watches with. It is 0 if the mode serves or
// redirects them.
func (s *Shard) Refusal() protocol.Code {
	switch s.Mode {
	case contract.Hold, contract.Freeze, contract.Refuse:
		return protocol.CodeNoActive
	case contract.Ending:
		return protocol.CodeStopping
	}
	return 0
}

// apply does what a release, keep, cancel, finish or untie asks for, unless the mode refuses it. It returns the
// lease that a keep or finish got, or the code of the refusal. The mode must not be Redirect.
func (s *Shard) apply(now locktable.Time, who locktable.Keeper, r *protocol.Request) (lease time.Duration, code protocol.Code) {
	code = s.Refusal()
	// A node that ends still accepts releases, so that the key is free for the next one.
	lastChanges := s.Mode == contract.Ending && !s.Table.Standby()
	if code != 0 && !lastChanges {
		return 0, code
	}
	held := true
	switch r.Op {
	case protocol.OpRelease:
		held = s.Table.Release(now, r.Key, r.Token)
	case protocol.OpKeep:
		lease, held = s.Table.Keep(now, who, r.Key, r.Token, r.Lease)
	case protocol.OpFinish:
		lease, held = s.Table.Finish(now, who, r.Key, r.Token, r.Lease, unescaped(r.Value))
	case protocol.OpUntie:
		held = s.Table.Untie(now, who.Owner, r.Key, r.Token)
	case protocol.OpCancel:
		s.Table.Cancel(now, r.Key, locktable.MakeNonce(r.Nonce))
	}
	if !held {
		return 0, protocol.CodeNotHeld
	}
	return lease, 0
}

// Break ends the grant of a key as an operator asks; see [locktable.Shard.Break]. It reports false,
// and changes nothing, if this node can't change its table.
func (s *Shard) Break(now locktable.Time, key []byte, token uint64, by string) (holder, next uint64, ok bool) {
	if s.Mode != contract.Serve {
		return 0, 0, false
	}
	holder, next = s.Table.Break(now, key, token, by)
	return holder, next, true
}

// SetMode changes the mode, and answers waiting clients if they can't be granted their keys in the new
// one. It first does what had to wait for the end of the mode Freeze.
func (s *Shard) SetMode(now locktable.Time, mode contract.Mode, deliver func()) {
	if s.rulesUnchecked && mode != contract.Freeze {
		s.endForbidden(now)
		deliver()
	}
	s.Mode = mode
	s.Table.Freeze(mode == contract.Freeze)
	switch mode {
	case contract.Hold, contract.Freeze:
	case contract.Serve:
		s.Table.Serve(now)
		s.repeatExits(now, deliver)
	case contract.Redirect:
		s.Table.EndSessions(now, locktable.Moved, 0)
	default:
		s.Table.EndSessions(now, locktable.Refused, s.Refusal())
	}
	s.deferrals.markAllDue()
}

// Advance ends leases and waits that are due, about `most` of them; see [locktable.Shard.Advance]. It
// reports whether more are due. In the mode Freeze it does nothing.
func (s *Shard) Advance(now locktable.Time, most int) (more bool) {
	return s.Mode != contract.Freeze && s.Table.Advance(now, most)
}

// Next is when Advance is due.
func (s *Shard) Next() locktable.Time {
	if s.Mode == contract.Freeze {
		return locktable.Never
	}
	return s.Table.Next()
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
