package workload

import (
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/protocol"
)

// sendLate sends each request that the target has for locks that have ended. None of these requests may harm the next
// holder (SPEC.md 7.2). Their lease would end that holder's lock at once.
func (l *Workload) sendLate(s *slot, ended []lock) {
	const lease = time.Millisecond
	var requests []history.Request
	add := func(has bool, r history.Request) {
		if has {
			requests = append(requests, r)
		}
	}
	has := l.w.Target.Has
	for _, k := range ended {
		add(has["keep"], history.Request{Op: 'K', Key: k.Key, Token: k.token, Lease: lease})
		add(has["value"], history.Request{Op: 'F', Key: k.Key, Token: k.token, Lease: lease, Value: "late"})
		add(has["exit"], history.Request{Op: 'U', Key: k.Key, Token: k.token})
		add(true, history.Request{Op: 'R', Key: k.Key, Token: k.token})
		add(has["value"], history.Request{Op: 'W', Key: k.Key, Token: k.token, Wait: protocol.NoQueue, Value: k.Value})
		add(k.Nonce != "", history.Request{Op: 'C', Key: k.Key, Token: k.token, Nonce: k.Nonce})
		add(k.Nonce != "", history.Request{Op: 'A', Key: k.Key, Token: k.token, Nonce: k.Nonce, Wait: protocol.NoQueue, Lease: lease})
	}
	l.askAll(s, requests)
}
