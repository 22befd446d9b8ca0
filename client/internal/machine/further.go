package machine

import (
	"errors"
	"slices"
	"time"
)

// A call that finds its connection full gets a further one to the same address (SPEC.md 13.16). If it waited
// inside the client instead, waiters could fill a connection while the holders that they wait for can't ask
// for a second key, and correctly ordered locks would deadlock.

// retireFurtherAfter is how long a further connection stays after its last answer.
const retireFurtherAfter = 10 * time.Second

// isFurther reports whether the endpoint is that of a further connection, and ends with it.
func (e *endpoint) isFurther() bool { return e.home != e }

// awaitRoom makes a call wait until offerRoom finds a place for it.
func (a *acquire) awaitRoom() {
	a.state = acquireAwaitsRoom
	a.m.acquires.awaitingRoom.push(&a.waitLink, a)
}

// offerRoom lets the calls that wait for a place go on, oldest first, while there is one.
func (m *Machine) offerRoom() { m.acquires.awaitingRoom.drain((*acquire).route) }

// openFurther opens as many further connections to home's address as the waiting calls need.
func (p *pool) openFurther(home *endpoint) {
	for opening := p.furtherOpening(); opening*maxWaiting < p.m.acquires.awaitingRoom.len; opening++ {
		e := newEndpoint(p.m, home.address, home.isListed)
		e.home = home
		e.restUntil = home.widenAt
		p.further = append(p.further, e)
		e.demand()
	}
}

func (p *pool) furtherOpening() int {
	count := 0
	for _, e := range p.further {
		if e.isTrying {
			count++
		}
	}
	return count
}

// furtherFailed lets the calls that wait for a place go on as if the address had refused them.
func (e *endpoint) furtherFailed(err error) {
	m := e.m
	e.endFurther()
	e.home.widenAt = m.now + maxBackoff
	if m.pool.furtherOpening() > 0 {
		return
	}
	reason := "full, and no further connection: " + err.Error()
	waiting := &m.acquires.awaitingRoom
	for left := waiting.len; left > 0 && waiting.len > 0; left-- {
		a := waiting.pop()
		a.search.isCrowded = true
		a.search.note(e, reason)
		for _, other := range m.pool.endpoints {
			if other.conn != nil && other.address.IsSame(e.address) {
				a.search.tried.add(other.conn)
			}
		}
		a.route()
	}
}

func (e *endpoint) closeWhenIdle() {
	idleAt := e.conn.silence.heardAt + retireFurtherAfter
	if e.m.now < idleAt || e.conn.Pending() > 0 {
		e.m.timers.set(&e.retireTimer, onTimer(e.closeWhenIdle), max(idleAt, e.m.now+time.Second))
		return
	}
	e.endFurther()
	e.conn.Closed(errors.New("not needed any more"))
}

func (e *endpoint) endFurther() {
	e.stop()
	e.m.pool.further = slices.DeleteFunc(e.m.pool.further, func(other *endpoint) bool { return other == e })
}
