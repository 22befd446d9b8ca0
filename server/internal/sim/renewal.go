package sim

import (
	"math"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/versions"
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

func (p *process) hasLongRecords() bool { return p.member.Version() >= versions.LongRecords }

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

// renewed returns the grant that a keep or a finish is for. Its token is 0 if there is none.
func (sh *shard) renewed(r *request) locktable.Holder {
	if r.op == protocol.OpKeep || r.op == protocol.OpFinish {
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

// checkRecordLease is called after a finish has succeeded, with the grant as it was before. No account of the
// simulator has a max-lease.
func (p *process) checkRecordLease(r *request, before locktable.Holder, lease time.Duration) {
	most := p.n.maxLease() + p.n.maxLease()/12
	switch {
	case r.lease <= most:
	case p.member.Version() < versions.LongRecords:
		if lease > max(most, time.Duration(before.Until-p.Now())) {
			p.s.fail("n%d makes %d a record of %v, which an older node would cut", p.n.id, r.token, lease)
		}
	case lease < min(r.lease, locktable.MaxRecord).Truncate(time.Millisecond):
		p.s.fail("n%d cuts the record %d from %v to %v", p.n.id, r.token, r.lease, lease)
	default:
		p.s.count("records beyond max-lease")
	}
}
