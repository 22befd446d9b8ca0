package machine

import (
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/stile-lock/stile/protocol"
)

// A claim is a second lock, which proves that no other caller has resumed a lock (SPEC.md 13.22). All callers that
// resume a lock have one token, so no fence can tell them apart. The client therefore counts on a resumed lock, and
// sends requests for it, only while its claim stands.

// maxClaimedKey leaves room for the suffix with the longest token.
const maxClaimedKey = 226

// ClaimKey returns the key of the claim for a grant.
func ClaimKey(key string, token uint64) string {
	end := min(len(key), maxClaimedKey)
	for end > 0 && end < len(key) && !utf8.RuneStart(key[end]) {
		end--
	}
	return key[:end] + "#resumed-" + strconv.FormatUint(token, 10)
}

func (g *Grant) isResumed() bool { return g.claim != nil }
func (g *Grant) isClaim() bool   { return g.resumed != nil }

// stands reports whether a claim still keeps other callers out.
func (g *Grant) stands() bool {
	return (g.state == grantHeld || g.state == grantDetached) && g.m.now < g.expires
}

// mayBeAnothers reports whether another caller may have resumed the lock by now. Then nothing may be sent for it.
func (g *Grant) mayBeAnothers() bool {
	isResumedHere := g.state == grantLost && g.m.keys.of[g.key].find(g.token) != nil
	return g.isPassedOn || isResumedHere || (g.isResumed() && !g.claim.stands())
}

// endClaimPair is called when a grant has ended. The claim of a lock then lasts until its release or the end of its
// lease, and the lock of a claim is lost.
func (g *Grant) endClaimPair() {
	switch {
	case g.isResumed():
		g.claim.end(ErrDetached)
	case g.isClaim() && g.cause == ErrClosed:
		g.resumed.end(ErrClosed)
	case g.isClaim():
		g.resumed.end(ErrLeaseLost)
	}
}

// appendClaimRecord appends the F with which the release of a resumed lock begins. That makes the claim outlast the
// lock. Otherwise the claim could end while the R is on its way, and a late R would end the lock of the next caller.
func (g *Grant) appendClaimRecord(out []byte) []byte {
	claim := g.claim
	lease := min(2*max(g.lease, claim.lease), protocol.MaxSeconds)
	return protocol.AppendFinish(out, []byte(claim.key), claim.token, lease, []byte("released"))
}

// releaseClaim lets the next caller resume the lock. It returns nil if the claim has ended before.
func (g *Grant) releaseClaim() *delivery {
	if !g.stands() {
		return nil
	}
	g.end(ErrDetached)
	g.state = grantReleased // a detached lock would send no release
	d := g.startRelease()
	d.addUnawaited()
	return d
}

// keepWithClaim gives the lease to the claim first, so that the claim never is the one that is renewed too rarely.
func (g *Grant) keepWithClaim(call *Call, lease time.Duration) {
	m := g.m
	first := m.delegate(call, func(first *Call) {
		g.check()
		if first.failure == nil || g.state != grantHeld {
			g.keepFor(call, lease)
			return
		}
		first.failure.Key = g.key
		m.finish(call, first.failure)
	})
	g.claim.keepFor(first, lease)
}
