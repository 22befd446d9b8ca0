package judge

import (
	"cmp"
	"slices"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/history"
	"github.com/stile-lock/stile/conformance/cluster/rig"
)

func (c *checker) checkGrants() {
	for _, grants := range c.byKey {
		c.checkHolders(grants)
		c.checkLateGrants(grants)
	}
	for _, g := range c.grants {
		c.checkRefusal(g)
	}
	c.checkTokens()
	c.checkCalls()
}

// checkHolders counts the callers that could count on one key at the same time (SPEC.md 12.7).
func (c *checker) checkHolders(grants []*Grant) {
	var holders []*Grant
	for _, g := range grants {
		if !g.until().After(g.Got) {
			continue
		}
		holders = slices.DeleteFunc(holders, func(h *Grant) bool { return !h.until().After(g.Got) })
		if len(holders) >= max(g.Permits, 1) {
			f := about(ruleAgainstRivals(holders[0]), g, g.Got, "%v beside %v", g, holders)
			var cause Cause
			for _, h := range holders {
				f.From = earlier(f.From, h.Asked)
				cause = cmp.Or(cause, c.causeOfTwoHolders(h, g))
			}
			c.findUnless(f, cause)
		}
		holders = append(holders, g)
	}
}

// causeOfTwoHolders tries both orders, because the grant that was answered first may have been made second.
func (c *checker) causeOfTwoHolders(first, second *Grant) Cause {
	cause := c.causeOfLoss(first.granting(), Span{second.Asked, second.Got})
	if cause == "" && second.Asked.Before(first.Got) {
		return c.causeOfLoss(second.granting(), Span{first.Asked, first.Got})
	}
	return cause
}

// ruleAgainstRivals names the promise that a further holder breaks (SPEC.md 4.10, 7.6).
func ruleAgainstRivals(held *Grant) Rule {
	switch {
	case held.Tied:
		return LivingLoses
	case held.SoftlyBroken:
		return SoftBreakFrees
	}
	return TooManyHolders
}

// lateAfter is far more than an answer needs from a node to its caller, if neither stands still.
const lateAfter = 2 * time.Second

// checkLateGrants looks for a node that passes on a grant which a broken link has delayed. A client
// notices that by its own count of the lease (SPEC.md 13.11), but a caller over HTTP can't.
func (c *checker) checkLateGrants(grants []*Grant) {
	for i, g := range grants {
		if !g.Uncounted || g.Permits > 0 {
			continue
		}
		next := slices.IndexFunc(grants[:i], func(n *Grant) bool { return n.Token > g.Token })
		if next >= 0 && g.Got.Sub(grants[next].Got) > lateAfter {
			f := about(LateGrant, g, g.Got, "%v after %v", g, grants[next])
			c.findUnless(f, cmp.Or(c.causeOfWrongOrder(g), c.causeAmong(Pause|Stall, f.span())))
		}
	}
}

// checkRefusal demands that no lease ends early (SPEC.md 7.3).
func (c *checker) checkRefusal(g *Grant) {
	if g.Refused.IsZero() || g.Refused.After(g.LeaseEnd.Add(-rounding)) {
		return
	}
	rule := ReleaseRefused
	if g.ReleaseSent.IsZero() {
		rule = KeepRefused
	}
	f := about(rule, g, g.Refused, "%v is not held at %s, and its lease lasts until %s", g, Clock(g.Refused), Clock(g.LeaseEnd))
	c.findUnless(f, c.causeOfLoss(g.granting(), g.refusal()))
}

// refusal is the time of the request that was refused. A renewal is sent straight after the grant.
func (g *Grant) refusal() Span { return Span{later(g.Got, g.ReleaseSent), g.Refused} }

// checkTokens demands that tokens are unique, and rise over all keys (SPEC.md 8.1).
func (c *checker) checkTokens() {
	answered := slices.DeleteFunc(slices.Clone(c.grants), func(g *Grant) bool { return g.Token == 0 })
	for _, call := range rig.Grants(c.Calls) {
		answered = append(answered, &Grant{Caller: "the load", Key: call.Key, Token: call.Token, Asked: call.Sent, Got: call.At, LeaseEnd: call.At})
	}
	slices.SortFunc(answered, func(a, b *Grant) int { return a.Got.Compare(b.Got) })
	asked := slices.SortedFunc(slices.Values(answered), func(a, b *Grant) int { return a.Asked.Compare(b.Asked) })

	seen := map[uint64]*Grant{}
	highest := &Grant{}
	for _, g := range asked {
		if seen[g.Token] != nil {
			c.find(about(TokenTwice, g, g.Got, "%v and %v", seen[g.Token], g), 0)
		}
		seen[g.Token] = g
		for len(answered) > 0 && answered[0].Got.Before(g.Asked) {
			if answered[0].Token > highest.Token {
				highest = answered[0]
			}
			answered = answered[1:]
		}
		if highest.Token > g.Token {
			// Only a second active node can cause this. A restart of all nodes must not.
			c.findUnless(about(TokenFalls, g, g.Got, "%v after %v", g, highest), c.causeOfWrongOrder(g))
		}
	}
}

// searchFor limits the search for a linearization, which takes milliseconds for a good history.
const searchFor = 2 * time.Minute

// checkCalls applies the model of one strict lock, which only quorum mode follows in every fault.
func (c *checker) checkCalls() {
	if c.Mode != Quorum {
		return
	}
	verdict, why := history.Check(c.Calls, searchFor)
	if verdict != history.Good {
		c.find(Finding{Rule: NotLinearizable, From: c.Calls[0].Call, To: c.Calls[len(c.Calls)-1].Return, Text: why}, 0)
	}
}
