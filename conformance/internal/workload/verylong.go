package workload

import (
	"fmt"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/protocol"
)

// veryLongName begins the names of the keys of takeVeryLong. They have no drawn bytes, so an operator can type them.
const veryLongName = "very-long/"

func (l *Workload) isVeryLong(key string) bool { return strings.HasPrefix(key, l.w.Key(veryLongName)) }

// takeVeryLong has the holder take each lease at which a timer may overflow, once by an acquire and once by a renewal.
// The target may cut a lease to its maximum (SPEC.md 7.1), so the history goes by the lease in the answer.
func (l *Workload) takeVeryLong() {
	leases := []time.Duration{protocol.MaxSeconds}
	random := l.random("very long", "")
	for _, edge := range edges {
		leases = append(leases, edge+part(random, brief))
	}
	var acquires, renewals []history.Request
	renewTo := map[string]time.Duration{}
	for i, lease := range leases {
		acquires = append(acquires, l.veryLongAcquire(fmt.Sprint("acquired/", i), lease))
		if l.w.Target.Has["keep"] {
			first := l.veryLongAcquire(fmt.Sprint("renewed/", i), l.Lease)
			acquires = append(acquires, first)
			renewTo[first.Key] = lease
		}
	}
	for _, k := range l.take(0, acquires) {
		l.holder.held.add(k)
		if renewTo[k.Key] > 0 {
			renewals = append(renewals, history.Request{Op: 'K', Key: k.Key, Token: k.token, Lease: renewTo[k.Key]})
		}
	}
	l.askAll(&l.slots[0], renewals)
}

// veryLongAcquire has a nonce where the target has nonces, so that a grant whose answer is lost can be ended too.
func (l *Workload) veryLongAcquire(name string, lease time.Duration) history.Request {
	key := l.w.Key(veryLongName + name)
	return history.Request{Op: 'A', Key: key, Wait: protocol.NoQueue, Lease: lease, Nonce: l.nonce(key)}
}
