package admit

import (
	"testing"
	"time"
)

func TestDeferredAcquiresArePassedOverWithTheWaiters(t *testing.T) {
	g := newRig(t, ", max-waiting: 1")
	g.node.Clients.Add(1, []byte("n0"), nil, readAt(0))
	g.want(1, "A k 0 30 n0", "granted")
	for _, nonce := range []string{"n1", "n2", "n3"} {
		g.want(1, "A k 0 30 "+nonce, "")
	}
	g.answers = nil
	g.pass(30 * time.Second)
	g.wantAnswers("the lease", "no-active no-active no-active")
	g.wantNothingDeferred()
	g.want(2, "A k -1 30", "granted")
}

func TestAWaiterWithoutANonceIsNotPassedOver(t *testing.T) {
	g := newRig(t, "")
	g.node.Clients.Add(1, []byte("n0"), nil, readAt(0))
	g.want(1, "A k 0 30 n0", "granted")
	g.want(1, "A k 0 30 n1", "")
	g.want(1, "A k 0 30", "")
	g.want(1, "A k 0 30 n2", "")
	g.answers = nil
	g.pass(30 * time.Second)
	g.wantAnswers("the lease", "no-active granted no-active")
}
