package machine

import (
	"time"

	"github.com/stile-lock/stile/protocol"
)

// Holder is who held a key when the server answered. Its fields are those of client.Holder.
type Holder struct {
	Token   uint64
	Value   string
	Left    time.Duration
	Holders int
	By      string
	HeldFor time.Duration
	Waiting int
}

// query makes an acquire a W. That has no effect, so it needs no nonce, no cancel and no order (SPEC.md 13.20).
type query struct {
	after uint64
	wait  time.Duration
}

// Who finishes with the [Holder] of key. With a wait, the server answers when the holder's token is no longer after,
// which is 0 for a free key. The call is given up after limit, unless that is 0.
func (m *Machine) Who(call *Call, key string, after uint64, wait, limit time.Duration) {
	a := m.newAcquire(call, key, &Options{Wait: limit}, &query{after: after, wait: wait})
	if a != nil {
		a.route()
	}
}

func (a *acquire) sendQuery(n *Conn) {
	a.request = a.m.newRequest(protocol.OpWho, a.key, a)
	a.request.keyState = a.keyState
	n.out = protocol.AppendWho(n.out, []byte(a.key), a.query.after, a.query.wait)
	n.sent(a.request)
}

func (a *acquire) foundHolder(ans *answer) {
	holding, isNamed := protocol.ParseHolding(ans.line)
	a.call.IsNamed = isNamed
	a.call.Holder = &Holder{
		Token:   ans.Token,
		Value:   string(protocol.AppendUnescaped(nil, ans.Value)),
		Left:    ans.Lease,
		Holders: ans.Holders,
		By:      holding.By,
		HeldFor: holding.HeldFor,
		Waiting: holding.Waiting,
	}
	a.succeed()
}
