package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/admit"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// tie returns what the client's nonces begin with. Every other client has lifelines (SPEC.md 4.10).
func (c *client) tie() string {
	if c.id%2 == 0 || c.core || c.probe {
		return ""
	}
	return fmt.Sprintf("%slife%04d-of-%03d-", protocol.TieMark, c.lives, c.id)
}

// faultExit ends the processes of some clients, which may first detach their locks. Each starts again at once.
func (s *Sim) faultExit() {
	for _, c := range s.clients {
		if c.tie() == "" || c.paused || s.chance(0.3) {
			continue
		}
		for _, k := range c.calls {
			if k.state == holding && s.chance(0.5) {
				c.detach(k)
			}
		}
		s.later(s.between(0, 500*time.Millisecond), func() { c.deliver(c.exit) })
	}
}

func (c *client) detach(k *call) {
	if x := c.session(k.by); x != nil {
		x.send(&request{op: protocol.OpUntie, key: k.key, token: k.token, call: k})
		c.done(k)
	}
}

// passOn delivers a detached lock to some clients, which ask for its claim (SPEC.md 13.22).
func (s *Sim) passOn(k *call) {
	k.hold.resumedBy = nil
	if strings.Contains(k.key, claimMark) {
		return
	}
	for _, c := range s.clients {
		if c != k.c && c.tie() != "" && s.chance(0.7) {
			s.later(s.between(0, 200*time.Millisecond), func() { c.deliver(func() { c.claim(k) }) })
		}
	}
}

const claimMark = "#resumed-"

func (c *client) claim(detached *call) {
	k := &call{
		c: c, key: fmt.Sprint(detached.key, claimMark, detached.token), nonce: c.nextNonce(),
		wait: time.Second, lease: detached.lease, begun: c.s.now, patience: c.s.now + 1200*time.Millisecond,
		preferred: -1, style: keeper, resumes: detached,
	}
	c.calls = append(c.calls, k)
	c.actCall(k)
}

// resume renews a detached lock for as long as the client holds its claim. The process may end in that time.
func (c *client) resume(claim *call) {
	s, detached := c.s, claim.resumes
	if detached.hold.over || s.now >= detached.hold.until {
		return
	}
	s.count("locks resumed")
	detached.hold.resumedBy = c
	k := &call{
		c: c, key: detached.key, token: detached.token, share: detached.share, lease: detached.lease, hold: detached.hold,
		state: holding, style: keeper, by: claim.by, until: detached.hold.until, holdEnd: claim.holdEnd, keepAt: s.now,
	}
	c.calls = append(c.calls, k)
	if s.chance(0.5) {
		s.later(s.between(0, 500*time.Millisecond), func() { c.deliver(c.exit) })
	}
}

// exit ends the process. The checks go on counting its locks as held: the tied ones for the delay, and the others for their leases.
func (c *client) exit() {
	s, tie := c.s, c.tie()
	delay := pick(s, 0, 100*time.Millisecond, time.Second)
	s.logf("c%d: exits as %s, with the delay %v", c.id, tie, delay)
	for _, holds := range s.holds { // in any order
		for _, h := range holds {
			tied := h.c == c && !h.outlives
			if tied || h.resumedBy == c {
				h.until, h.ends = min(h.until, s.now+delay), min(h.ends, s.now+delay)
			}
		}
	}
	for _, x := range append(slices.Clone(c.sessions), c.second) {
		if x != nil {
			x.closeAtClient()
		}
	}
	c.calls, c.frees = nil, nil
	c.lives++
	for _, n := range s.alive() {
		if p := n.proc; s.chance(0.9) {
			s.net.pipe(c.host, n.id).send(func() { p.deliver(func() { p.seeExit(c, tie, delay) }) })
		}
	}
}

// seeExit is node.conn.endLifeline.
func (p *process) seeExit(c *client, tie string, delay time.Duration) {
	e := admit.Exit{Tie: locktable.Tie([]byte(tie)), At: p.Now(), Delay: delay}
	e.Account, _ = p.identify(c)
	p.exits = append(p.exits, e)
	p.admit.NoteExit(e)
	for _, sh := range p.shards {
		for _, claim := range sh.admit.ClaimsOf(e) {
			ofLock := p.shardOf(string(claim.Key))
			if ofLock.admit.ExitResumed(p.Now(), e, claim, sh.admit) {
				p.s.count("resumed locks freed after an exit")
			}
			ofLock.Settle()
			ofLock.arm()
		}
		if sh.admit.Exit(p.Now(), e) > 0 {
			p.s.count("leases shortened after an exit")
		}
		sh.Settle()
		sh.arm()
	}
	p.kick()
	p.checkExits(e)
}

// checkExits fails if a node serves, and has left something tied to a process of whose end it has lately learnt.
func (p *process) checkExits(exits ...admit.Exit) {
	for _, e := range exits {
		if p.mode != contract.Serve || p.Now()-e.At >= locktable.Time(admit.RememberExits) {
			continue
		}
		for line := range strings.Lines(string(p.digest())) {
			parts := strings.Split(line, " < ")
			key, grants := grantsIn(parts[0])
			for _, waiter := range parts[1:] {
				grants = append(grants, listed{nonce: strings.Fields(waiter)[0]})
			}
			for _, g := range grants {
				hasOwner := p.s.owners[g.nonce] != ""
				hasRight := e.Account == nil || (hasOwner && p.rules.allows(e.Account.Name, key, false))
				if strings.HasPrefix(g.nonce, string(e.Tie[:])) && !g.outlives && hasRight {
					p.s.fail("n%d: %s is still tied to a process that has ended: %s", p.n.id, g.nonce, line)
				}
			}
		}
	}
}
