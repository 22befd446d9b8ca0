package locktable

import (
	"math"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// model is a second lock table, written from the documents and easy to read: slices and
// linear scans. It takes the same calls as a Shard and must cause the same effects.
type model struct {
	cfg      Config
	now      Time
	arrival  uint64
	grants   []*mGrant   // oldest first
	queue    []*mRequest // of all keys, in order of arrival
	pending  []*mRequest // acquires without a reply, in the order of the requests
	finished []mFinished // oldest first
	out      []Effect
}

type mGrant struct {
	key             string
	token           uint64
	ends            Time
	nonce           Nonce
	share           uint16
	owner           *Owner
	holder          Session // the session whose acquire was granted
	severalSessions bool    // another session knows the token
}

type mRequest struct {
	session Session // 0: detached
	tag     uint64
	key     string
	nonce   Nonce
	share   uint16
	owner   *Owner
	lease   time.Duration
	arrival uint64
	since   Time // when the client first asked
	until   Time // the end of its wait
	grace   Time // detached: kept until then

	ended bool // reply is set, but may have to wait for older requests
	reply Effect
}

type mFinished struct {
	key   string
	nonce Nonce
	until Time
}

func newModel(cfg Config) *model { return &model{cfg: cfg, now: math.MinInt64} }

func (m *model) effects() []Effect {
	out := m.out
	m.out = nil
	return out
}

func (m *model) begin(now Time) { m.now = max(m.now, now) }

// expireOverdue ends leases that ran out before a request for their key. Waits that ran out
// stay until Advance, or until the key would be granted to them; only the counters show
// that.
func (m *model) expireOverdue(key string) {
	for _, g := range m.holders(key) {
		if g.ends <= m.now {
			m.endGrant(g)
		}
	}
	if len(m.holders(key)) > 0 {
		m.grantNext(key)
	}
}

func (m *model) holders(key string) (all []*mGrant) {
	for _, g := range m.grants {
		if g.key == key {
			all = append(all, g)
		}
	}
	return all
}

// grant returns the holder of the key that f accepts.
func (m *model) grant(key string, f func(*mGrant) bool) *mGrant {
	for _, g := range m.holders(key) {
		if f(g) {
			return g
		}
	}
	return nil
}

func (m *model) withToken(key string, token uint64) *mGrant {
	return m.grant(key, func(g *mGrant) bool { return g.token == token })
}

func (m *model) withNonce(key string, nonce Nonce) *mGrant {
	return m.grant(key, func(g *mGrant) bool { return g.nonce == nonce && nonce != Nonce{} })
}

// fits is the rule of SPEC.md: the holders and one more are together no more than it allows,
// and no more than any holder allows.
func (m *model) fits(key string, share uint16) bool {
	allows := func(share uint16) int { return max(1, int(share)) }
	holders := m.holders(key)
	for _, g := range holders {
		if len(holders)+1 > allows(g.share) {
			return false
		}
	}
	return len(holders)+1 <= allows(share)
}

func (m *model) queued(key string, nonce Nonce) *mRequest {
	for _, r := range m.queue {
		if r.key == key && r.nonce == nonce {
			return r
		}
	}
	return nil
}

func (m *model) isFinished(key string, nonce Nonce) bool {
	return slices.ContainsFunc(m.finished, func(s mFinished) bool { return s.key == key && s.nonce == nonce })
}

func (m *model) finish(key string, nonce Nonce) {
	if nonce == (Nonce{}) || m.isFinished(key, nonce) {
		return
	}
	m.forget()
	m.finished = append(m.finished, mFinished{key, nonce, m.now + Time(m.cfg.RememberFinished)})
	if len(m.finished) > m.cfg.MaxFinished {
		m.finished = m.finished[1:]
	}
}

// forget removes finished requests that were remembered long enough.
func (m *model) forget() {
	m.finished = slices.DeleteFunc(m.finished, func(s mFinished) bool { return s.until <= m.now })
}

func (r *mRequest) deadline() Time {
	if r.session == 0 {
		return min(r.until, r.grace)
	}
	return r.until
}

// endRequest sets the reply, which is sent after those to older requests.
func (m *model) endRequest(r *mRequest, e Effect) {
	if r.session == 0 {
		return // it has no connection
	}
	e.Session, e.Tag, e.Key = r.session, r.tag, []byte(r.key)
	r.ended, r.reply = true, e
	m.flush(r.session, r.key)
}

// flush sends the replies of a session and key that no older request blocks.
func (m *model) flush(session Session, key string) {
	for {
		i := slices.IndexFunc(m.pending, func(r *mRequest) bool { return r.session == session && r.key == key })
		if i < 0 || !m.pending[i].ended {
			return
		}
		e := m.pending[i].reply
		m.pending = slices.Delete(m.pending, i, i+1)
		if e.Kind == Granted {
			e.Lease = 0
			if g := m.withToken(key, e.Token); g != nil {
				e.Lease = left(g.ends, m.now)
			}
		}
		m.out = append(m.out, e)
	}
}

// left returns the remaining time in whole milliseconds.
func left(ends, now Time) time.Duration {
	return max(0, time.Duration(ends-now).Truncate(time.Millisecond))
}

func (m *model) lease(asked time.Duration) time.Duration {
	if asked == 0 {
		asked = m.cfg.DefaultLease
	}
	return min(asked, m.cfg.MaxLease).Truncate(time.Millisecond)
}

// grantTo grants the key to r, or refuses r if there is no token.
func (m *model) grantTo(r *mRequest) (ok bool) {
	token, ok := m.cfg.NextToken()
	if !ok {
		m.endRequest(r, Effect{Kind: Refused, Code: protocol.CodeNoActive})
		return false
	}
	m.grants = append(m.grants, &mGrant{
		key: r.key, token: token, ends: m.now + Time(m.lease(r.lease)),
		nonce: r.nonce, holder: r.session, share: r.share, owner: r.owner,
	})
	m.endRequest(r, Effect{
		Kind: Granted, Token: token,
		Place: Place{arrival: r.arrival, until: r.until, lease: r.lease, since: r.since},
	})
	return true
}

// endGrant ends a grant and grants the key to the next waiters.
func (m *model) endGrant(g *mGrant) {
	m.finish(g.key, g.nonce)
	m.remove(g)
	m.grantNext(g.key)
}

func (m *model) remove(g *mGrant) {
	m.grants = slices.DeleteFunc(m.grants, func(x *mGrant) bool { return x == g })
}

// grantNext grants the key to the first waiters, as many as fit.
func (m *model) grantNext(key string) {
	for _, r := range slices.Clone(m.queue) {
		if r.key != key || r.session == 0 {
			continue
		}
		if h := m.holders(key); len(h) > 0 && h[0].share == 0 {
			return // it is locked
		}
		if r.until <= m.now {
			m.expireWait(r)
			continue
		}
		if !m.fits(key, r.share) {
			return
		}
		m.dequeue(r)
		m.grantTo(r)
	}
}

func (m *model) dequeue(r *mRequest) {
	m.queue = slices.DeleteFunc(m.queue, func(x *mRequest) bool { return x == r })
}

// expireWait ends a waiter at its deadline, or a detached one at the end of its grace. In
// the latter case its nonce can be used again.
func (m *model) expireWait(r *mRequest) {
	m.dequeue(r)
	if r.until <= m.now {
		m.finish(r.key, r.nonce)
	}
	m.endRequest(r, Effect{Kind: TimedOut})
}

func (m *model) acquire(now Time, a Acquire, mayQueue bool) (deferred bool) {
	m.begin(now)
	key := string(a.Key)
	m.expireOverdue(key)
	m.arrival++
	r := &mRequest{
		session: a.Session, tag: a.Tag, key: key, nonce: a.Nonce, share: a.Share, owner: a.Owner, lease: a.Lease,
		arrival: m.arrival, since: m.now, until: Never,
	}
	switch {
	case a.Wait > 0:
		r.until = m.now + Time(a.Wait)
	case a.Wait < 0:
		r.until = m.now
	}
	m.pending = append(m.pending, r)

	old := (*mRequest)(nil)
	if a.Nonce != (Nonce{}) {
		if m.isFinished(key, a.Nonce) {
			m.endRequest(r, Effect{Kind: Refused, Code: protocol.CodeSpent})
			return false
		}
		if g := m.withNonce(key, a.Nonce); g != nil {
			g.severalSessions = g.severalSessions || g.holder != a.Session
			m.endRequest(r, Effect{Kind: Granted, Token: g.token, Repeat: true})
			return false
		}
		if old = m.queued(key, a.Nonce); old != nil && old.deadline() <= m.now {
			m.expireWait(old)
			m.grantNext(key)
			if old = nil; m.isFinished(key, a.Nonce) {
				m.endRequest(r, Effect{Kind: Refused, Code: protocol.CodeSpent})
				return false
			}
		}
		if old != nil {
			r.arrival, r.since = old.arrival, old.since
			m.dequeue(old)
			m.endRequest(old, Effect{Kind: Refused, Code: protocol.CodeSuperseded})
		}
	}

	waiters, first := 0, true
	for _, w := range m.queue {
		if w.key == key {
			waiters++
			first = first && (w.session == 0 || w.arrival > r.arrival)
		}
	}
	switch {
	case m.fits(key, a.Share) && first:
		m.grantTo(r)
	case a.Wait < 0:
		m.finish(key, a.Nonce)
		m.endRequest(r, Effect{Kind: TimedOut})
	case old == nil && (!mayQueue || waiters >= m.cfg.MaxWaitersPerKey):
		if slices.ContainsFunc(m.pending, func(o *mRequest) bool { return o != r && o.session == r.session && o.key == key }) {
			m.pending = slices.DeleteFunc(m.pending, func(o *mRequest) bool { return o == r })
			return true
		}
		m.endRequest(r, Effect{Kind: Refused, Code: protocol.CodeQueueFull})
	default:
		m.enqueue(r)
	}
	if old != nil {
		m.grantNext(key) // the old request may have stood before others
	}
	return false
}

func (m *model) enqueue(r *mRequest) {
	i := 0
	for i < len(m.queue) && m.queue[i].arrival < r.arrival {
		i++
	}
	m.queue = slices.Insert(m.queue, i, r)
}

func (m *model) refuse(now Time, session Session, tag uint64, key []byte, code protocol.Code) {
	m.begin(now)
	r := &mRequest{session: session, tag: tag, key: string(key)}
	m.pending = append(m.pending, r)
	m.endRequest(r, Effect{Kind: Refused, Code: code})
}

func (m *model) release(now Time, key []byte, token uint64) bool {
	m.begin(now)
	m.expireOverdue(string(key))
	g := m.withToken(string(key), token)
	if g == nil {
		return false
	}
	m.endGrant(g)
	return true
}

func (m *model) breakKey(now Time, key []byte, token uint64) (holder, next uint64) {
	m.begin(now)
	m.expireOverdue(string(key))
	before := m.holders(string(key))
	g := m.withToken(string(key), token)
	switch {
	case len(before) == 0:
		return 0, 0
	case g == nil:
		return before[0].token, 0
	}
	m.endGrant(g)
	for _, g := range m.holders(string(key)) {
		if !slices.Contains(before, g) {
			next = g.token
		}
	}
	return token, next
}

func (m *model) keep(now Time, session Session, key []byte, token uint64, lease time.Duration) (time.Duration, bool) {
	m.begin(now)
	m.expireOverdue(string(key))
	g := m.withToken(string(key), token)
	if g == nil {
		return 0, false
	}
	lease = m.lease(lease)
	g.ends = m.now + Time(lease)
	g.severalSessions = g.severalSessions || g.holder != session
	return lease, true
}

func (m *model) cancel(now Time, key []byte, nonce Nonce) {
	m.begin(now)
	k := string(key)
	m.expireOverdue(k)
	if r := m.queued(k, nonce); r != nil {
		m.dequeue(r)
		m.finish(k, nonce)
		m.endRequest(r, Effect{Kind: TimedOut})
		m.grantNext(k)
		return
	}
	if g := m.withNonce(k, nonce); g != nil {
		m.endGrant(g)
		return
	}
	m.finish(k, nonce)
}

func (m *model) drop(now Time, session Session) {
	m.begin(now)
	// All its waiters leave the queue first, so that nothing is granted to them.
	for _, r := range slices.Clone(m.queue) {
		if r.session != session {
			continue
		}
		r.session = 0
		r.grace = m.now + Time(m.cfg.ReattachGrace)
		if r.nonce == (Nonce{}) {
			m.dequeue(r)
		}
	}
	var all []*mRequest
	m.pending = slices.DeleteFunc(m.pending, func(r *mRequest) bool {
		// r.session is 0 if the request was just detached.
		mine := r.session == session || r.session == 0
		if mine {
			all = append(all, r)
		}
		return mine
	})
	for _, r := range all {
		if r.ended && r.reply.Kind == Granted && !r.reply.Repeat { // the client has not read it
			m.undoGrant(session, r.key, r.reply.Token, r.reply.Place)
		}
		m.grantNext(r.key)
	}
}

func (m *model) undo(now Time, session Session, key []byte, token uint64, p Place) {
	m.begin(now)
	m.undoGrant(session, string(key), token, p)
}

func (m *model) undoGrant(session Session, key string, token uint64, p Place) {
	m.expireOverdue(key)
	g := m.withToken(key, token)
	if g == nil || g.holder != session || g.severalSessions {
		return
	}
	if g.nonce == (Nonce{}) || p.until <= m.now {
		m.endGrant(g)
		return
	}
	m.enqueue(&mRequest{
		key: key, nonce: g.nonce, share: g.share, owner: g.owner, lease: p.lease, arrival: p.arrival, since: p.since, until: p.until,
		grace: m.now + Time(m.cfg.ReattachGrace),
	})
	m.remove(g)
	m.grantNext(key)
}

// due returns what Advance would end now, in order: waits, then leases, each by deadline.
func (m *model) due(now Time) (waits []*mRequest, leases []*mGrant) {
	for _, r := range m.queue {
		if r.deadline() <= now {
			waits = append(waits, r)
		}
	}
	for _, g := range m.grants {
		if g.ends <= now {
			leases = append(leases, g)
		}
	}
	slices.SortStableFunc(waits, func(a, b *mRequest) int { return int(a.deadline() - b.deadline()) })
	slices.SortStableFunc(leases, func(a, b *mGrant) int { return int(a.ends - b.ends) })
	return waits, leases
}

func (m *model) advance(now Time, most int) (more bool) {
	m.begin(now)
	m.forget()
	for ; ; most-- {
		switch waits, leases := m.due(m.now); {
		case len(waits)+len(leases) == 0:
			return false
		case most <= 0:
			return true
		case len(waits) > 0:
			m.expireWait(waits[0])
			m.grantNext(waits[0].key)
		default:
			m.endGrant(leases[0])
		}
	}
}

// next returns when advance is due.
func (m *model) next() Time {
	next := Never
	for _, r := range m.queue {
		next = min(next, r.deadline())
	}
	for _, g := range m.grants {
		next = min(next, g.ends)
	}
	return next
}

func (m *model) endWaiters(now Time, code protocol.Code) {
	m.begin(now)
	waiters := m.queue
	m.queue = nil
	for _, r := range waiters {
		m.endRequest(r, Effect{Kind: Refused, Code: code})
	}
}

func (m *model) held() int {
	keys := map[string]bool{}
	for _, g := range m.grants {
		keys[g.key] = true
	}
	return len(keys)
}

func (m *model) waiting() int { return len(m.queue) }
