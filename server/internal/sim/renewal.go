package sim

import (
	"math"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// Two rules end a holder's renewals: a soft break, and the max-hold of its account. Neither may shorten its lease, so the
// checks for two holders apply as ever.

// maxLease is the node's setting. One node's is below many leases that the others grant, as in the middle of a
// rollout that lowers it.
func (n *node) maxLease() time.Duration {
	if n.id == 1 && !n.s.plan.scripted {
		return 2 * time.Second
	}
	return 24 * time.Hour
}

// faultSoftBreak has an operator revoke the grants of a key.
func (s *Sim) faultSoftBreak() {
	n, key := s.active(), s.drawKey()
	if n == nil {
		return
	}
	p := n.proc
	p.deliver(func() {
		sh := p.shardOf(key)
		for _, h := range sh.admit.Table.Holders([]byte(key), math.MaxInt) {
			if h.Record {
				continue
			}
			if holder, _, _ := sh.admit.SoftBreak(p.Now(), []byte(key), h.Token, "operator"); holder == h.Token {
				s.logf("n%d: %s as %d is broken softly", n.id, key, holder)
				s.revoked[holder] = true
			}
			sh.Settle()
		}
		sh.arm()
		p.kick()
	})
}

// stopsRenewing is called when a keep is refused. It reports whether one of the two rules explains that. The holder
// then works on, until it is done or its lease ends.
func (c *client) stopsRenewing(k *call, a *answer) bool {
	atMaxHold := c.account != "" && (k.hold.ends-a.made).Abs() < time.Millisecond
	if !c.s.revoked[k.token] && !atMaxHold {
		return false
	}
	c.s.count("renewals refused after a soft break")
	k.keepAt = math.MaxInt64
	return true
}

// renewed returns the grant that a keep is for. Its token is 0 if there is none.
func (sh *shard) renewed(r *request) locktable.Holder {
	if r.op == protocol.OpKeep {
		for _, h := range sh.admit.Table.Holders([]byte(r.key), math.MaxInt) {
			if h.Token == r.token {
				return h
			}
		}
	}
	return locktable.Holder{}
}

// checkRenewal is called after a keep has succeeded, with the grant as it was before.
func (p *process) checkRenewal(r *request, before locktable.Holder, lease time.Duration) {
	if before.SoftBroken {
		p.s.fail("n%d renews %d after a soft break", p.n.id, r.token)
	}
	counted := min(p.Now()+locktable.Time(r.lease), before.Until)
	if p.Now()+locktable.Time(lease+time.Millisecond) < counted {
		p.s.fail("n%d shortens the lease of %d by a limit", p.n.id, r.token)
	}
	if p.rules == nil {
		return
	}
	most := locktable.Time(p.rules.rules[r.session.c.account].maxHold)
	if most > 0 && p.Now()+locktable.Time(lease) > max(before.Since+most, before.Until) {
		p.s.fail("n%d renews %d beyond max-hold", p.n.id, r.token)
	}
}
