package table

import (
	"math"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

const never = time.Duration(math.MaxInt64)

// state is that of a nonce (SPEC.md 9.2). An acquire without a nonce passes through the same states.
type state int

const (
	spent state = iota
	queued
	held
)

// acquire is one logical acquire, which may take several requests.
type acquire struct {
	state    state
	nonce    string
	request  *request      // the one that waits
	end      time.Duration // of the wait, and then of the lease
	lease    time.Duration
	share    int // how many may hold the key
	value    []byte
	token    uint64
	isRecord bool
}

// request is an A. It has ended once it has an answer or a grant.
type request struct {
	from   Connection
	answer []byte
	grant  *acquire
}

type key struct {
	name             []byte
	holders, waiters []*acquire
	nonces           map[string]*acquire
	unanswered       []*request
}

// acquire follows SPEC.md 4.1 and 9.2.
func (t *Table) acquire(k *key, from Connection, r protocol.Request) {
	asked := &request{from: from}
	k.unanswered = append(k.unanswered, asked)
	a := k.nonces[string(r.Nonce)]
	switch {
	case a == nil:
		a = k.join(string(r.Nonce))
	case a.state == queued:
		a.request.answer = protocol.AppendError(nil, r.Op, r.Key, protocol.CodeSuperseded, "")
	case a.state == held:
		asked.grant = a
		return
	default:
		asked.answer = protocol.AppendError(nil, r.Op, r.Key, protocol.CodeSpent, "")
		return
	}
	a.request = asked
	a.lease = granted(r.Lease)
	a.share = max(int(r.Share), 1)
	a.value = r.Value
	a.end = never
	if r.Wait != 0 {
		a.end = t.now + max(r.Wait, 0)
	}
	t.grantWaiters(k)
}

func (k *key) join(nonce string) *acquire {
	a := &acquire{state: queued, nonce: nonce}
	k.waiters = append(k.waiters, a)
	if nonce != "" {
		k.nonces[nonce] = a
	}
	return a
}

// cancel follows SPEC.md 4.4.
func (k *key) cancel(nonce string) {
	switch a := k.nonces[nonce]; {
	case a == nil:
		k.nonces[nonce] = &acquire{state: spent}
	case a.state == queued:
		k.endWait(a, protocol.AppendTimeout(nil, k.name))
	case !a.isRecord:
		k.endGrant(a)
	}
}

func (k *key) endWait(a *acquire, answer []byte) {
	a.state = spent
	a.request.answer = answer
	k.waiters = without(k.waiters, a)
}

func (k *key) endGrant(a *acquire) {
	a.state = spent
	k.holders = without(k.holders, a)
}

// without leaves the list as it is, so a loop over it may go on.
func without(list []*acquire, a *acquire) []*acquire {
	return slices.DeleteFunc(slices.Clone(list), func(other *acquire) bool { return other == a })
}

func (k *key) grant(token uint64) *acquire {
	for _, a := range k.holders {
		if a.token == token {
			return a
		}
	}
	return nil
}

func (k *key) waitersOf(c Connection) []*acquire {
	return slices.DeleteFunc(slices.Clone(k.waiters), func(a *acquire) bool { return a.request.from != c })
}

// settle ends waits before leases (SPEC.md 6.3), passes the key on, and answers.
func (t *Table) settle(k *key) {
	for _, a := range k.waiters {
		if a.end <= t.now {
			k.endWait(a, protocol.AppendTimeout(nil, k.name))
		}
	}
	for _, a := range k.holders {
		if a.end <= t.now {
			k.endGrant(a)
		}
	}
	t.grantWaiters(k)
	t.answerInOrder(k)
}

func (t *Table) grantWaiters(k *key) {
	for len(k.waiters) > 0 && k.fits(k.waiters[0]) {
		a := k.waiters[0]
		k.waiters = k.waiters[1:]
		k.holders = append(k.holders, a)
		t.token++
		a.token = t.token
		a.state = held
		a.end = t.now + a.lease
		a.request.grant = a
	}
}

// fits is the rule of SPEC.md 6.7.
func (k *key) fits(a *acquire) bool {
	count := len(k.holders) + 1
	return count <= a.share && !slices.ContainsFunc(k.holders, func(holder *acquire) bool { return count > holder.share })
}

// answerInOrder holds an answer back while an older acquire of its connection waits (SPEC.md 3.3).
func (t *Table) answerInOrder(k *key) {
	var waiting []*request
	for _, r := range k.unanswered {
		isHeldBack := slices.ContainsFunc(waiting, func(older *request) bool { return older.from == r.from })
		switch {
		case isHeldBack || r.answer == nil && r.grant == nil:
			waiting = append(waiting, r)
		case r.grant != nil:
			t.answer(r.from, protocol.AppendGrant(nil, k.name, r.grant.token, t.left(r.grant)))
		default:
			t.answer(r.from, r.answer)
		}
	}
	k.unanswered = waiting
}
