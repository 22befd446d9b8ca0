package node

import (
	"cmp"
	"slices"

	"github.com/stile-lock/stile/server/internal/core/admit"
)

// A resumed lock and its claim (SPEC.md 13.22) are usually in different shards. This file has what needs both.

// lookForClaim has a lock named after the client that holds its claim. The caller has locked no shard.
func (n *Node) lookForClaim(ofLock *shard, key []byte, token uint64) {
	claim := admit.ClaimKey(key, token)
	ofClaim := n.shardOfKey(claim)
	ofClaim.mu.Lock()
	holder, holding := ofClaim.table.InTheWay(claim)
	ofClaim.mu.Unlock()
	if holder == 0 {
		return
	}
	ofLock.mu.Lock()
	defer ofLock.mu.Unlock()
	ofLock.table.NoteClaim(token, holding.By)
}

// exitResumed frees the resumed locks whose claims an ended process holds in a shard.
func (n *Node) exitResumed(e admit.Exit, ofClaims *shard) {
	ofClaims.mu.Lock()
	claims := ofClaims.admit.ClaimsOf(e)
	ofClaims.mu.Unlock()
	var t toFlush
	for _, claim := range claims {
		ofLock := n.shardOfKey(claim.Key)
		// Nothing else locks two shards, and all exits lock them in this order.
		both := []*shard{ofLock, ofClaims}
		slices.SortFunc(both, func(a, b *shard) int { return cmp.Compare(a.bit, b.bit) })
		both = slices.Compact(both)
		n.waitForLoop()
		for _, sh := range both {
			sh.lock(&t)
		}
		ofLock.admit.ExitResumed(n.now(), e, claim, ofClaims.admit)
		// The change enters the log before the claim can end.
		ofLock.unlock()
		if ofClaims != ofLock {
			ofClaims.unlock()
		}
		t.flush()
	}
}
