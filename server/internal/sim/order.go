package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// queueView is a second, simple model of the queues of a process: when each client
// came, and which one may be granted a key next.
type queueView struct {
	lines map[string][]*waiter
	back  []string // key and nonce of undone grants, whose old positions are unknown here
	since Time     // of the promotion

	ending []locktable.Effect // of the call whose changes are being checked
}

// waiter is a client in a queue.
type waiter struct {
	nonce    string
	r        *request // nil: detached
	since    Time     // it has waited since then at least
	attached Time     // since when r has been set
	until    Time     // 0: no limit
	replica  bool     // it waited before the promotion, and its client has not returned
	unsure   bool     // its position in the queue is unknown
}

func (v *queueView) init() { v.lines = make(map[string][]*waiter) }

// promoted takes the waiters of the table, in its order. checkCopy has compared that
// with the previous active node.
func (v *queueView) promoted(p *process) {
	clear(v.lines)
	v.back = nil
	v.since = p.s.now
	for line := range strings.Lines(string(p.digest())) {
		parts := strings.Split(strings.TrimSpace(line), " < ")
		key, _, _ := strings.Cut(parts[0], " ")
		for _, w := range parts[1:] {
			nonce, _, _ := strings.Cut(w, " ")
			v.lines[key] = append(v.lines[key], &waiter{nonce: nonce, since: p.s.atLeast(nonce), replica: true})
		}
	}
}

func (v *queueView) find(key, nonce string) *waiter {
	if nonce == "" {
		return nil
	}
	for _, w := range v.lines[key] {
		if w.nonce == nonce {
			return w
		}
	}
	return nil
}

func (v *queueView) remove(key string, w *waiter) {
	v.lines[key] = slices.DeleteFunc(v.lines[key], func(o *waiter) bool { return o == w })
}

// take is called with each acquire before it enters the queue.
func (v *queueView) take(p *process, r *request) {
	w := v.find(r.key, r.nonce)
	if w == nil {
		w = &waiter{nonce: r.nonce, since: p.s.now}
		v.lines[r.key] = append(v.lines[r.key], w)
		p.s.ages.queued[r.nonce], p.s.ages.lined[r.nonce] = p.s.now, p.s.now
	}
	w.r, w.attached, w.replica, w.until = r, p.s.now, false, 0
	if r.wait > 0 {
		w.until = r.taken + r.wait
	} else if r.wait < 0 {
		w.until = p.s.now
	}
}

// checkRequest is called with each request before the table sees it.
func (s *Sim) checkRequest(p *process, r *request) {
	if r.op != protocol.OpAcquire {
		return
	}
	s.ages.first(r)
	s.noteOwner(r)
	admitted := !r.situation.forbidden
	if admitted && p.mode == contract.Serve && (r.wait <= 0 || r.taken+r.wait > s.now) {
		p.view.take(p, r)
	}
}

// refused is called after an acquire was handled. The answer to one that may not wait can come much
// later, after that to an older request.
func (v *queueView) refused(r *request) {
	if r.situation.refusesWait() {
		v.lines[r.key] = slices.DeleteFunc(v.lines[r.key], func(w *waiter) bool { return w.r == r })
	}
}

// undone is called when a grant is undone before its answer went out. Its waiter
// returns to its position when the table serves again; its client may have sent
// another request by then.
func (v *queueView) undone(key, nonce string) {
	if nonce != "" {
		v.back = append(v.back, key+" "+nonce)
	}
}

// change is called with each change of the table of an active node.
func (v *queueView) change(p *process, c *locktable.Change) {
	key, nonce := string(c.Key), string(c.Nonce.Bytes())
	w := v.find(key, nonce)
	switch c.Kind {
	case locktable.GrantMade:
		if w != nil {
			if p.isFresh(c.Token) {
				v.checkTurn(p, key, w)
			}
			v.remove(key, w)
		}
	case locktable.WaiterQueued:
		if p.shardOf(key).admit.Table.Standby() {
			p.s.checkAge(p, c, nil) // from another active node, which may have got it late
			break
		}
		p.s.checkAge(p, c, w)
		// It was merged, or is back at its position after its grant was undone.
		if w == nil && nonce != "" {
			v.lines[key] = append(v.lines[key], &waiter{nonce: nonce, since: p.s.now, unsure: true})
		} else if i := slices.Index(v.back, key+" "+nonce); i >= 0 {
			v.back = slices.Delete(v.back, i, i+1)
			w.unsure = true
		} else if w != nil {
			w.replica = false // its request was served again
		}
	case locktable.WaiterLeft:
		if w != nil {
			if w.replica && p.mode == contract.Serve && p.s.now-v.since < 3*time.Second && p.alloc.Left() > 0 {
				p.s.fail("n%d: %s in the line of %s lost its place %v after the promotion", p.n.id, nonce, key, p.s.now-v.since)
			}
			v.remove(key, w)
		}
	case locktable.RequestFinished:
		if w != nil && w.r == nil {
			v.remove(key, w)
		}
	}
}

// checkEffect is called with the end of each acquire.
func (s *Sim) checkEffect(p *process, e *locktable.Effect) {
	v, r := &p.view, s.requests[e.Tag]
	for _, w := range v.lines[r.key] {
		if w.r != r {
			continue
		}
		if e.Kind == locktable.Granted && !e.Repeat && p.log != nil {
			v.checkTurn(p, r.key, w)
		}
		v.remove(r.key, w)
		break
	}
}

// checkTurn fails if the waiter that is granted the key is not the first one.
func (v *queueView) checkTurn(p *process, key string, w *waiter) {
	s := p.s
	// If a session waits twice for a key, one answer may wait for the other. Then
	// the end of an acquire is not seen when it happens.
	if w.unsure || s.plan.sameKeys {
		return
	}
	s.count("turns checked")
	for _, o := range v.lines[key] {
		switch {
		case o == w:
			return
		case o.unsure || o.until > 0 && o.until <= s.now || v.ends(o.r):
		case o.r != nil && o.attached < s.now && o.r.session.nodeOpen:
			s.fail("n%d grants %s to %s, and %s, #%d, stands before it since %v", p.n.id, key, v.name(w), v.name(o), o.r.id, o.attached)
		case o.replica && s.now-v.since < locktable.ReserveFor:
			s.fail("n%d grants %s to %s %v after its promotion, and %s stands before it", p.n.id, key, v.name(w), s.now-v.since, o.nonce)
		}
	}
}

// ends reports whether the request, which may be nil, ends in the same call of the table.
func (v *queueView) ends(r *request) bool {
	return r != nil && slices.ContainsFunc(v.ending, func(e locktable.Effect) bool { return e.Tag == r.id })
}

func (v *queueView) name(w *waiter) string {
	if w.nonce != "" {
		return w.nonce
	}
	return "a client without a nonce"
}

// drop forgets a session.
func (v *queueView) drop(c *session) {
	for _, r := range c.pending {
		for _, w := range v.lines[r.key] {
			if w.r != r {
				continue
			}
			if w.r = nil; w.nonce == "" {
				v.remove(r.key, w)
			}
			break
		}
	}
}
