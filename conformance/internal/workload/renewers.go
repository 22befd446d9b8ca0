package workload

import (
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

// mostDue is how many locks may wait for a renewer. Further ones expire.
const mostDue = 64

// startRenewers starts a client for each node that renews there all the time, whatever the state of the node is. So
// each start, stop, handoff and partition meets renewals.
func (l *Workload) startRenewers() {
	lasting := l.take(0, l.acquires("lasting", 1, l.Lease))
	if len(lasting) == 0 {
		return // the target is at a limit
	}
	l.due = make(chan lock, mostDue)
	for node := range l.Nodes {
		l.contenders.Go(func() { l.renewAt(node, lasting[0]) })
	}
}

// renewAt renews a lock that is due, or else the lasting lock, which no node may ever deny. A lock that is due gets
// only one renewal, because a second one would hide that the first was lost.
func (l *Workload) renewAt(node int, lasting lock) {
	for l.rest(suite.ProbeEvery) {
		select {
		case k := <-l.due:
			answers := l.askNode(node, []history.Request{{Op: 'K', Key: k.Key, Token: k.token, Lease: l.longLease(k.Key)}})
			if answers[0].Op == 'K' {
				l.holdSteadily(k)
			} else if answers[0].Code != protocol.CodeNotHeld {
				l.offer(k)
			}
		default:
			l.askNode(node, []history.Request{{Op: 'K', Key: lasting.Key, Token: lasting.token, Lease: l.Lease}})
		}
	}
}

// hasRoomForDue reports whether there are renewers, and whether the target's limit allows for the locks that wait for them.
func (l *Workload) hasRoomForDue() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	lowLimit := l.steadilyHeld.capped && l.steadilyHeld.most < mostDue
	return l.due != nil && !lowLimit
}

// renewLater makes a lock with the lease medium due after a random time. A partition may begin meanwhile, so that both
// sides know the lock and only one of them renews it.
func (l *Workload) renewLater(k lock) {
	delay := part(l.random("renewal", k.Key), medium-time.Second)
	l.contenders.Go(func() {
		if l.rest(delay) {
			l.offer(k)
		}
	})
}

// offer gives a lock to whichever renewer is free first.
func (l *Workload) offer(k lock) {
	select {
	case l.due <- k:
	default:
	}
}
