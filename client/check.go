package client

import (
	"time"

	"github.com/stile-lock/stile/protocol"
)

// A server that has restarted may have forgotten its locks. So a lock whose connection was lost is
// checked when a connection is back (SPEC.md 13.18).

// recheck renews or checks the lock if its connection was lost. Without a context, nobody would hear
// the answer to a check.
func (l *Lock) recheck() {
	if l.origin == nil || !l.origin.dead {
		return
	}
	l.startRenewal()
	switch {
	case l.renewNow != nil:
		wakeUp(l.renewNow)
	case l.ctx != nil && l.origin.keep && len(l.keepTurn) == 0:
		go func() { _ = l.send(l.ctx, &keep{check: true}) }() // the context tells of a loss
	}
}

// showsGrant reports whether the answer to a W allows that the grant with the token is held. The answer
// names only the holder with the lowest token.
func showsGrant(a *protocol.Answer, token uint64) bool {
	mayBeAmongOthers := a.Token < token && a.Holders > 1
	return a.Token == token || mayBeAmongOthers
}

// checked takes the good answer to a check, which never raises the count.
func (k *keep) checked(r *request, a *protocol.Answer, now time.Time) {
	l := k.lock
	l.origin = r.conn
	if a.Token == l.token {
		l.lowerCount(r.sent.Add(counted(a.Lease)), now)
	}
	k.finish(nil, Happened)
}
