package locktable

import (
	"iter"

	"github.com/stile-lock/stile/server/internal/core/hashtable"
)

// replyOrder links the pending requests, which are those that a session still expects a reply to.
//
// The protocol has no request numbers: a client takes a reply for that of its oldest acquire of the key
// (SPEC.md 3.2, 3.3). A reply that overtook an older one would hand a grant to the wrong call. So the pending
// requests of a session and key form a list, and only the oldest may be replied to; see Shard.sendInOrder.
type replyOrder struct {
	byKey     hashtable.Table[*request] // the youngest request of each session and key
	bySession map[Session]*request      // the oldest request of each session, in a ring with the others
}

func newReplyOrder() replyOrder {
	return replyOrder{byKey: newRequestsByKey(), bySession: map[Session]*request{}}
}

type requestsBySessionAndKey struct{}

func (requestsBySessionAndKey) Link(r *request) **request { return &r.nextInBucket }
func (requestsBySessionAndKey) Hash(r *request) uint32    { return replyOrderHash(r.session, r.lock) }

func newRequestsByKey() hashtable.Table[*request] {
	return hashtable.New[*request](requestsBySessionAndKey{})
}

func replyOrderHash(session Session, lock *lockState) uint32 {
	return uint32(uint64(session)*0x9e3779b97f4a7c15>>32) ^ lock.hash
}

// youngest returns the newest pending request of the session and key, or nil.
func (o *replyOrder) youngest(session Session, lock *lockState) *request {
	for r := o.byKey.First(replyOrderHash(session, lock)); r != nil; r = r.nextInBucket {
		if r.session == session && r.lock == lock {
			return r
		}
	}
	return nil
}

// oldest returns the oldest pending request of the session, or nil.
func (o *replyOrder) oldest(session Session) *request { return o.bySession[session] }

// all iterates over the pending requests, with the sessions in any order. None may be added or removed meanwhile.
func (o *replyOrder) all() iter.Seq[*request] {
	return func(yield func(*request) bool) {
		for _, oldest := range o.bySession {
			for r := oldest; ; r = r.next {
				if !yield(r) {
					return
				}
				if r.next == oldest {
					break
				}
			}
		}
	}
}

// add puts a request behind the others of its session.
func (o *replyOrder) add(r *request) {
	if last := o.youngest(r.session, r.lock); last != nil {
		r.older, last.younger = last, r
		o.removeYoungest(last)
	}
	o.addYoungest(r)

	if oldest := o.bySession[r.session]; oldest != nil {
		newest := oldest.prev
		r.prev, r.next = newest, oldest
		newest.next, oldest.prev = r, r
	} else {
		r.prev, r.next = r, r
		o.bySession[r.session] = r
	}
}

func (o *replyOrder) remove(r *request) {
	if r.younger != nil {
		r.younger.older = r.older
	} else {
		o.removeYoungest(r)
		if r.older != nil {
			o.addYoungest(r.older)
		}
	}
	if r.older != nil {
		r.older.younger = r.younger
	}
	r.older, r.younger = nil, nil

	if r.next == r {
		delete(o.bySession, r.session)
	} else {
		r.prev.next, r.next.prev = r.next, r.prev
		if o.bySession[r.session] == r {
			o.bySession[r.session] = r.next
		}
	}
	r.prev, r.next = nil, nil
}

// rehash calls move for the youngest request of each session and key. move gives that request and the
// older ones their key in another store.
func (o *replyOrder) rehash(move func(youngest *request)) {
	old := o.byKey
	o.byKey = newRequestsByKey()
	old.All(func(youngest *request) {
		move(youngest)
		o.addYoungest(youngest)
	})
}

func (o *replyOrder) addYoungest(r *request) {
	o.byKey.Add(r, replyOrderHash(r.session, r.lock), &r.nextInBucket)
}

func (o *replyOrder) removeYoungest(r *request) {
	o.byKey.Remove(r, replyOrderHash(r.session, r.lock), &r.nextInBucket)
}
