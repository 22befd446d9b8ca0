package admit

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// The answer to an acquire can't overtake that to an older acquire of its key on its connection (SPEC.md 3.3). A
// refusal at a limit would arrive only after the older one's wait, when the limit may long be gone. So such an
// acquire is deferred: it stays outside the table, and is admitted again whenever an older one is answered (6.4).
// Later acquires of that key and connection stay behind it. Like the older ones' answers, a deferred acquire belongs
// to its connection alone, so it is not replicated.

// longBacklog is how many deferred acquires a backlog may have while the node's memory is full.
const longBacklog = 64

// backlog has the deferred acquires of one session and key, the oldest first.
type backlog struct {
	key      []byte
	requests []*deferred
	number   uint64 // orders the backlogs of a shard
	due      bool   // it is in deferrals.due
}

type deferred struct {
	Request
	// The answer, if it is known already.
	kind locktable.Kind
	code protocol.Code
}

type nonceOfKey struct{ key, nonce string }

// deferrals are the deferred acquires of a shard.
type deferrals struct {
	backlogs map[locktable.Session]map[string]*backlog
	byNonce  map[nonceOfKey]*deferred // those whose answer is not known
	due      []*backlog               // whose first request is to be admitted again
	made     uint64
}

func (d *deferrals) backlogOf(session locktable.Session, key []byte) *backlog {
	if len(d.backlogs) == 0 {
		return nil
	}
	return d.backlogs[session][string(key)]
}

func (d *deferrals) markDue(b *backlog) {
	if b != nil && !b.due {
		b.due = true
		d.due = append(d.due, b)
	}
}

func (d *deferrals) removeFirstDue() {
	d.due[0].due = false
	d.due[0] = nil
	d.due = d.due[1:]
}

// add copies the request to the end of its backlog. The code is that of a malformed request, or 0.
func (d *deferrals) add(r *Request, code protocol.Code) {
	b := d.backlogOf(r.Session, r.Key)
	d.markDue(b) // a place may have become free
	if b == nil {
		b = d.newBacklog(r)
	}
	q := &deferred{Request: *r}
	// The fields of r point into the connection's read buffer, which the next lines overwrite.
	q.Key = b.key
	q.Nonce, q.Value = bytes.Clone(r.Nonce), bytes.Clone(r.Value)
	q.Name, q.Secret = nil, nil
	b.requests = append(b.requests, q)
	if code != 0 {
		q.kind, q.code = locktable.Refused, code
	} else if len(q.Nonce) > 0 {
		d.byNonce[nonceOfKey{string(q.Key), string(q.Nonce)}] = q
	}
	if q.Account != nil {
		q.Account.Deferred.Add(1)
	}
}

func (d *deferrals) newBacklog(r *Request) *backlog {
	if d.backlogs == nil {
		d.backlogs, d.byNonce = map[locktable.Session]map[string]*backlog{}, map[nonceOfKey]*deferred{}
	}
	if d.backlogs[r.Session] == nil {
		d.backlogs[r.Session] = map[string]*backlog{}
	}
	d.made++
	b := &backlog{key: bytes.Clone(r.Key), number: d.made}
	d.backlogs[r.Session][string(r.Key)] = b
	return b
}

func (d *deferrals) removeFirst(b *backlog) {
	q := b.requests[0]
	b.requests[0] = nil
	b.requests = b.requests[1:]
	d.settle(q, locktable.TimedOut, 0)
	if q.Account != nil {
		q.Account.Deferred.Add(-1)
	}
	if len(b.requests) > 0 {
		return
	}
	delete(d.backlogs[q.Session], string(b.key))
	if len(d.backlogs[q.Session]) == 0 {
		delete(d.backlogs, q.Session)
	}
}

// settle decides the answer to a deferred acquire, unless it is known.
func (d *deferrals) settle(q *deferred, kind locktable.Kind, code protocol.Code) {
	if q != nil && q.kind == 0 {
		q.kind, q.code = kind, code
		delete(d.byNonce, nonceOfKey{string(q.Key), string(q.Nonce)})
	}
}

// settleNonce ends the deferred acquire that a cancel or a newer acquire names, as the table ends a waiter.
func (d *deferrals) settleNonce(r *Request, kind locktable.Kind, code protocol.Code) {
	if len(d.byNonce) > 0 && len(r.Nonce) > 0 {
		d.settle(d.byNonce[nonceOfKey{string(r.Key), string(r.Nonce)}], kind, code)
	}
}

// isBarrierBehindDeferred reports whether a cancel names no known acquire, and follows deferred ones. Its client would
// take the answer C for the proof that those are in the queue, and let a later call overtake them (SPEC.md 13.17).
func (s *Shard) isBarrierBehindDeferred(r *Request) bool {
	if s.deferrals.backlogOf(r.Session, r.Key) == nil {
		return false
	}
	isDeferred := s.deferrals.byNonce[nonceOfKey{string(r.Key), string(r.Nonce)}] != nil
	return !isDeferred && !s.Table.Knows(r.Key, locktable.MakeNonce(r.Nonce))
}

// markAllDue does so in an order that does not depend on that of a map.
func (d *deferrals) markAllDue() {
	for _, ofSession := range d.backlogs {
		for _, b := range ofSession {
			d.markDue(b)
		}
	}
	slices.SortFunc(d.due, func(a, b *backlog) int { return cmp.Compare(a.number, b.number) })
}

// Effects returns those of the table. The caller gets them here, as they may make deferred acquires due.
func (s *Shard) Effects() []locktable.Effect {
	effects := s.Table.Effects()
	if len(s.deferrals.backlogs) > 0 {
		for i := range effects {
			s.deferrals.markDue(s.deferrals.backlogOf(effects[i].Session, effects[i].Key))
		}
	}
	return effects
}

// Due returns the deferred acquire that Resume is to be called for, or nil. The caller asks after each Publish.
func (s *Shard) Due() *Request {
	d := &s.deferrals
	for len(d.due) > 0 && !s.Undecided() {
		if len(d.due[0].requests) > 0 {
			return &d.due[0].requests[0].Request
		}
		d.removeFirstDue()
	}
	return nil
}

// Resume admits the acquire that Due has returned. It reports false if the acquire stays deferred.
func (s *Shard) Resume(now locktable.Time) (admitted bool) {
	d := &s.deferrals
	b := d.due[0]
	q := b.requests[0]
	if q.kind != 0 {
		s.answer(now, &q.Request, plain, q.kind, q.code)
		d.removeFirst(b)
		return true
	}
	switch s.acquire(now, &q.Request) {
	case isDeferred:
		d.removeFirstDue()
		return false
	case isRedirected:
		s.answer(now, &q.Request, plain, locktable.Moved, 0)
	}
	d.removeFirst(b)
	return true
}

// Drop ends a session; see [locktable.Shard.Drop].
func (s *Shard) Drop(now locktable.Time, session locktable.Session) {
	for _, b := range s.deferrals.backlogs[session] {
		for len(b.requests) > 0 {
			s.deferrals.removeFirst(b)
		}
	}
	s.Table.Drop(now, session)
}

// limitBacklog is called after an acquire. If that has to stay behind an older one, and too many do, it refuses
// the session's waiters for the key: only then can the answers behind them leave (SPEC.md 6.4). Closing the
// connection instead would lose the renewals on it.
func (s *Shard) limitBacklog(now locktable.Time, r *Request) {
	b := s.deferrals.backlogOf(r.Session, r.Key)
	var code protocol.Code
	switch {
	case r.farOverMaxWaiting(s.node.MaxBehind) && (b != nil || s.Table.HoldsBack(r.Session, r.Key)):
		code = protocol.CodeOverQuota
	case b != nil && len(b.requests) > longBacklog && s.node.MemoryFull.Load():
		code = protocol.CodeQueueFull
	default:
		return
	}
	if s.Mode != contract.Serve { // the table may have to stand still, and the mode is about to answer all
		return
	}
	s.Table.RefuseWaiters(now, r.Session, r.Key, code)
	if b != nil {
		for _, q := range b.requests {
			s.deferrals.settle(q, locktable.Refused, code)
		}
		s.deferrals.markDue(b)
	}
}
