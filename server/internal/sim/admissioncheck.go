package sim

import (
	"bytes"
	"strings"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// situation is a second, simple model of admission: what stood against a request when the node handled it.
type situation struct {
	forbidden bool
	returning bool // the table has its nonce, as a waiter's or a holder's

	accountAtMaxHeld, accountAtMaxWaiting bool
	accountAtMaxBehind                    bool
	noRoomToHold, noRoomToWait            bool

	behindAcquire bool // a cancel that may be a barrier behind a deferred acquire (SPEC.md 6.4)
}

func (v situation) refusesGrant() bool {
	atLimit := v.accountAtMaxHeld || v.noRoomToHold
	return v.forbidden || (atLimit && !v.returning)
}

func (v situation) refusesWait() bool {
	atLimit := v.accountAtMaxHeld || v.accountAtMaxWaiting || v.noRoomToWait
	return v.forbidden || (atLimit && !v.returning)
}

// situationOf counts in the tables, and not with the counters that admission uses.
func (p *process) situationOf(r *request) (v situation) {
	var grants, waiters, watchers, held, waiting int
	account := r.session.c.account
	for _, sh := range p.shards {
		t := sh.admit.Table
		grants += t.Grants()
		waiters += t.Waiting()
		watchers += t.Watching()
		if a := r.line.Account; a != nil && a.Number < len(t.Uses()) {
			held, waiting = held+t.Uses()[a.Number].Held, waiting+t.Uses()[a.Number].Waiting
		}
	}
	at := func(n, limit int) bool { return limit > 0 && n >= limit }
	most, memory := p.s.plan.limits, p.admit.MemoryFull.Load()
	full := memory || p.admit.DiskFull.Load()
	v.noRoomToHold, v.noRoomToWait = full || at(grants, most.held), full || at(waiters, most.waiters)
	if r.op == protocol.OpWho {
		v.noRoomToWait = memory || at(watchers, most.watchers)
	}
	if account != "" {
		rules := p.rules.rules[account]
		v.forbidden = !p.rules.allows(account, r.key, r.op == protocol.OpWho)
		v.accountAtMaxHeld, v.accountAtMaxWaiting = at(held, rules.maxHeld), at(waiting, rules.maxWaiting)
		v.accountAtMaxBehind = rules.maxWaiting > 0 && waiting+p.deferredOf(account) >= rules.maxWaiting+maxBehind
	}
	v.behindAcquire = r.op == protocol.OpCancel && r.session.oldest(protocol.OpAcquire, r.key) != nil
	if r.op == protocol.OpAcquire && r.nonce != "" && v != (situation{}) {
		v.returning = bytes.Contains(p.digest(), []byte(" "+r.nonce+" "))
	}
	return v
}

func (p *process) deferredOf(account string) int {
	return int(p.admit.Accounts.Named(account).Deferred.Load())
}

// noteBlocking notes that an acquire may end the older ones of its session and key (SPEC.md 6.4).
func (x *session) noteBlocking(r *request) {
	for _, older := range x.pending {
		if r.situation.accountAtMaxBehind && older.op == r.op && older.key == r.key && x.oldest(r.op, r.key) != r {
			older.blocks = true
		}
	}
}

// checkRefusal fails if a request is refused without a cause.
func (s *Sim) checkRefusal(p *process, r *request, code protocol.Code) {
	v, caused := r.situation, false
	switch code {
	case protocol.CodeForbidden: // a request may lose its permission while it waits
		caused = v.forbidden || !p.rules.allows(r.session.c.account, r.key, r.op == protocol.OpWho) || r.rules != p.rules
	case protocol.CodeOverQuota:
		if r.blocks {
			s.count("acquires refused with those behind them")
			return
		}
		overMaxHeld := v.accountAtMaxHeld && r.op == protocol.OpAcquire
		caused = v.accountAtMaxWaiting || overMaxHeld
	case protocol.CodeNoRoom:
		caused = v.noRoomToHold
	case protocol.CodeQueueFull:
		cannotWait := v.noRoomToWait && r.op != protocol.OpCancel
		caused = cannotWait || v.behindAcquire
	case protocol.CodeBadRequest, protocol.CodeUnknownOp:
		s.fail("n%d answers #%d as unsupported", p.n.id, r.id)
	default:
		return
	}
	s.count("answers: " + code.String())
	if !caused {
		s.fail("n%d answers #%d with %v without a cause: %+v", p.n.id, r.id, code, v)
	}
	if code != protocol.CodeForbidden && r.op == protocol.OpAcquire && r.decided < s.now {
		s.fail("n%d answers #%d with %v, which it decided %v ago", p.n.id, r.id, code, s.now-r.decided)
	}
	if v.returning && code != protocol.CodeForbidden {
		s.fail("n%d answers #%d with %v, and %s had a place already", p.n.id, r.id, code, r.nonce)
	}
}

// checkAdmitted is called with each change that an active node makes while it serves.
func (s *Sim) checkAdmitted(p *process, c *locktable.Change) {
	key, nonce := string(c.Key), string(c.Nonce.Bytes())
	r := p.admitting
	if r == nil || nonce == "" || nonce != r.nonce {
		return
	}
	v := &r.situation
	switch {
	case c.Kind == locktable.WaiterLeft || c.Kind == locktable.RequestFinished:
		v.returning = false // it came back too late
	case c.Kind == locktable.GrantMade && v.refusesGrant():
		s.fail("n%d grants %s to #%d, which it must refuse: %+v", p.n.id, key, r.id, *v)
	case c.Kind == locktable.WaiterQueued && v.refusesWait():
		s.fail("n%d lets #%d wait for %s, which it must refuse: %+v", p.n.id, r.id, key, *v)
	case v.returning:
		s.count("waiters that return at a limit")
	case c.Kind == locktable.GrantMade:
		p.admitting = nil // the request goes into the queue if its grant is undone
	}
}

// checkPermitted fails if a waiter gets a key that its account has lost the permission for.
func (s *Sim) checkPermitted(p *process, r *request, token uint64) {
	if p.rules != nil && p.isFresh(token) && !p.rules.allows(r.session.c.account, r.key, false) {
		s.fail("n%d grants %s to #%d, whose account may no longer use it", p.n.id, r.key, r.id)
	}
}

// noteOwner notes whose the nonce of an acquire is.
func (s *Sim) noteOwner(r *request) {
	o := r.line.Owner
	if o == nil {
		s.owners[r.nonce] = ""
	} else if _, known := s.owners[r.nonce]; !known && r.nonce != "" {
		s.owners[r.nonce] = "@" + o.Account + "/" + o.Client
	}
}

// checkOwners fails if a holder or a waiter in the table has lost the owner of its request.
func (s *Sim) checkOwners(p *process) {
	for line := range strings.Lines(string(p.digest())) {
		parts := strings.Split(strings.TrimSpace(line), " < ")
		key, grants := grantsIn(parts[0])
		for _, waiter := range parts[1:] {
			fields := strings.Fields(waiter)
			grants = append(grants, listed{nonce: fields[0], owner: fields[len(fields)-1]})
		}
		for _, g := range grants {
			want := s.owners[g.nonce]
			if want == "" {
				continue
			}
			s.count("owners checked")
			if g.owner != want {
				s.fail("n%d: %s at %s has lost its owner %s: %s", p.n.id, g.nonce, key, want, line)
			}
		}
	}
}
