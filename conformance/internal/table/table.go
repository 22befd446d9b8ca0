// Package table is a small lock table for the servers that the suite plays. It is pure: the caller brings the time.
//
// It has the profiles keep, resume, share and value, but a W never waits. A waiter whose connection drops loses its place
// at once, which a client can't tell from a request that was never read.
package table

import (
	"time"

	"github.com/stile-lock/stile/protocol"
)

// MaxLease is the longest lease that the table grants. It is also the default.
const MaxLease = 100 * time.Second

// Connection is the caller's number for a connection.
type Connection int

// Answer is a line with its LF.
type Answer struct {
	To   Connection
	Line []byte
}

// Table has all keys. Its zero value is an empty table.
type Table struct {
	keys    []*key
	byName  map[string]*key
	token   uint64
	now     time.Duration
	answers []Answer
}

// Answers returns the answers that were made since the last call, in their order.
func (t *Table) Answers() []Answer {
	answers := t.answers
	t.answers = nil
	return answers
}

// Advance sets the time, and ends the waits and leases that are over.
func (t *Table) Advance(now time.Duration) {
	t.now = now
	for _, k := range t.keys {
		t.settle(k)
	}
}

// Serve carries out an A, C, R, K, F or W.
func (t *Table) Serve(from Connection, r protocol.Request) {
	k := t.key(r.Key)
	switch r.Op {
	case protocol.OpAcquire:
		t.acquire(k, from, r)
	case protocol.OpCancel:
		k.cancel(string(r.Nonce))
		t.answer(from, protocol.AppendCancel(nil, r.Key, r.Nonce))
	case protocol.OpWho:
		t.answer(from, t.holder(k))
	default:
		t.answer(from, t.change(k, r))
	}
	t.settle(k)
}

// Refuse answers a request without carrying it out. It redirects to the address, or says no-active if that is empty.
func (t *Table) Refuse(from Connection, r protocol.Request, addr string) {
	line := refusal(r.Op, r.Key, addr)
	if r.Op != protocol.OpAcquire {
		t.answer(from, line)
		return
	}
	k := t.key(r.Key)
	k.unanswered = append(k.unanswered, &request{from: from, answer: line})
	t.settle(k)
}

// RefuseWaiters is Refuse for all acquires that wait on a connection (SPEC.md 12.3).
func (t *Table) RefuseWaiters(of Connection, addr string) {
	for _, k := range t.keys {
		for _, a := range k.waitersOf(of) {
			k.endWait(a, refusal(protocol.OpAcquire, k.name, addr))
			delete(k.nonces, a.nonce)
		}
		t.settle(k)
	}
}

func refusal(op protocol.Op, key []byte, addr string) []byte {
	if addr == "" {
		return protocol.AppendError(nil, op, key, protocol.CodeNoActive, "no node is active")
	}
	return protocol.AppendMoved(nil, op, key, []byte(addr))
}

func (t *Table) key(name []byte) *key {
	if t.byName == nil {
		t.byName = map[string]*key{}
	}
	k := t.byName[string(name)]
	if k == nil {
		k = &key{name: name, nonces: map[string]*acquire{}}
		t.byName[string(name)] = k
		t.keys = append(t.keys, k)
	}
	return k
}

func (t *Table) answer(to Connection, line []byte) {
	t.answers = append(t.answers, Answer{to, line})
}

// change carries out an R, a K or an F.
func (t *Table) change(k *key, r protocol.Request) []byte {
	a := k.grant(r.Token)
	if a == nil || a.isRecord && r.Op == protocol.OpKeep {
		return protocol.AppendError(nil, r.Op, r.Key, protocol.CodeNotHeld, "")
	}
	if r.Op == protocol.OpRelease {
		k.endGrant(a)
		return protocol.AppendRelease(nil, r.Key, r.Token)
	}
	lease := granted(r.Lease)
	a.end = t.now + lease
	if r.Op == protocol.OpKeep {
		return protocol.AppendKeep(nil, r.Key, r.Token, lease)
	}
	a.isRecord = true
	a.value = r.Value
	return protocol.AppendFinish(nil, r.Key, r.Token, lease, nil)
}

func (t *Table) holder(k *key) []byte {
	if len(k.holders) == 0 {
		return protocol.AppendError(nil, protocol.OpWho, k.name, protocol.CodeNotHeld, "")
	}
	oldest := k.holders[0]
	return protocol.AppendHolder(nil, k.name, oldest.token, t.left(oldest), len(k.holders), oldest.value)
}

func (t *Table) left(a *acquire) time.Duration {
	if a.state != held {
		return 0
	}
	return (a.end - t.now).Truncate(time.Millisecond)
}

func granted(asked time.Duration) time.Duration {
	if asked == 0 {
		return MaxLease
	}
	return min(asked, MaxLease)
}
