package client

import (
	"sync"
	"time"
)

// acquireList is every unfinished acquire.
type acquireList struct {
	head *acquire
	len  int
}

func (l *acquireList) push(a *acquire) {
	l.len++
	a.prev, a.next = nil, l.head
	if l.head != nil {
		l.head.prev = a
	}
	l.head = a
}

func (l *acquireList) remove(a *acquire) {
	l.len--
	if a.prev != nil {
		a.prev.next = a.next
	} else {
		l.head = a.next
	}
	if a.next != nil {
		a.next.prev = a.prev
	}
	a.prev, a.next = nil, nil
}

// acquireFIFO is acquires that wait for something, oldest first.
type acquireFIFO struct {
	head, tail *acquire
	len        int
}

func (q *acquireFIFO) push(a *acquire) {
	q.len++
	a.prevWait, a.nextWait = q.tail, nil
	if q.tail == nil {
		q.head = a
	} else {
		q.tail.nextWait = a
	}
	q.tail = a
}

func (q *acquireFIFO) pushFront(a *acquire) {
	q.len++
	a.prevWait, a.nextWait = nil, q.head
	if q.head == nil {
		q.tail = a
	} else {
		q.head.prevWait = a
	}
	q.head = a
}

func (q *acquireFIFO) remove(a *acquire) {
	q.len--
	if a.prevWait == nil {
		q.head = a.nextWait
	} else {
		a.prevWait.nextWait = a.nextWait
	}
	if a.nextWait == nil {
		q.tail = a.prevWait
	} else {
		a.nextWait.prevWait = a.prevWait
	}
	a.prevWait, a.nextWait = nil, nil
}

func (q *acquireFIFO) pop() *acquire {
	a := q.head
	q.remove(a)
	return a
}

// idSet is a small set of connection ids.
type idSet []uint64

func (s idSet) has(id uint64) bool {
	for _, x := range s {
		if x == id {
			return true
		}
	}
	return false
}

func (s *idSet) add(id uint64) {
	if !s.has(id) {
		*s = append(*s, id)
	}
}

// freeRequests keeps requests, so that a steady load allocates little. It
// belongs to one client and is guarded by its mu.
type freeRequests struct{ first *request }

func (f *freeRequests) request() *request {
	r := f.first
	if r == nil {
		return new(request)
	}
	f.first = r.next
	r.next = nil
	return r
}

func (f *freeRequests) putRequest(r *request) {
	*r = request{next: f.first}
	f.first = r
}

// freeAcquires does the same for acquires, and needs no lock.
type freeAcquires struct{ sync.Pool }

func (f *freeAcquires) acquire(c *Client) *acquire {
	a, _ := f.Get().(*acquire)
	if a == nil {
		a = &acquire{done: make(chan struct{}, 1), timer: time.NewTimer(time.Hour)}
		a.timer.Stop()
	}
	a.c = c
	return a
}

// putAcquire takes back a finished acquire. One that used a timer of its own
// is left to the collector: its callback may still be about to run.
func (f *freeAcquires) putAcquire(a *acquire) {
	if a.againTimer != nil {
		return
	}
	*a = acquire{done: a.done, timer: a.timer, search: search{tried: a.tried[:0]}, attempts: attempts{asked: a.asked[:0]}}
	f.Put(a)
}

// pastGrants remembers grants that were given back of late, so that a
// duplicated line cannot hand one out again. It forgets by overwriting.
type pastGrants struct{ ring []grantID }

const pastTop = 1024

func (p *pastGrants) add(key string, token uint64) {
	if p.ring == nil {
		p.ring = make([]grantID, pastTop)
	}
	p.ring[token%pastTop] = grantID{key, token}
}

func (p *pastGrants) has(key string, token uint64) bool {
	return p.ring != nil && p.ring[token%pastTop] == grantID{key, token}
}
