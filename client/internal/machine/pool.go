package machine

import (
	"cmp"
	"errors"
	"iter"
	"slices"
	"time"
)

// restartFor is how long after the loss of its last connection a client expects the servers back (SPEC.md 13.7).
const restartFor = 10 * time.Second

// pool has the endpoints, and chooses among their connections (SPEC.md 13.1, 13.4 and 13.5).
type pool struct {
	m *Machine

	endpoints []*endpoint // the rotation: the listed ones in the caller's order, then those of redirects
	further   []*endpoint // outside the rotation, while its connections are full
	cursor    int         // where in the rotation the next acquire begins to look
	turn      *Conn       // the rotation has chosen it since its last write; nil: there is none

	troubles     uint64 // how many connections were lost, fell silent or redirected
	attempts     uint64 // how many attempts to connect have ended
	lostAt       Time   // when a live connection last ended, unless it was over the server's limit; 0 if none has
	lastRedirect redirect
	redialTimer  timer // for the connections that are astray
}

// open dials the listed addresses. A single address gets two connections, so that a call has somewhere
// to go when one dies.
func (p *pool) open() {
	p.endpoints = nil
	p.cursor = 0
	addresses := p.m.settings.Addresses
	if len(addresses) == 1 {
		addresses = []Address{addresses[0], addresses[0]}
	}
	for _, address := range addresses {
		e := p.add(address, true)
		e.isTrying = true
		e.schedule()
	}
}

func (p *pool) add(address Address, isListed bool) *endpoint {
	e := newEndpoint(p.m, address, isListed)
	p.endpoints = append(p.endpoints, e)
	return e
}

// close ends all endpoints. A live connection still writes its last lines.
func (p *pool) close() {
	all := slices.Concat(p.endpoints, p.further)
	p.further = nil
	p.m.timers.stop(&p.redialTimer)
	for _, e := range all {
		e.stop()
	}
	for _, e := range all {
		e.hangUp()
	}
}

// Connected returns nil while some connection can take requests.
func (m *Machine) Connected() error {
	failure := &Failure{Op: "dial", Outcome: DidNotHappen, Reason: ErrClosed}
	if m.isClosed() {
		return m.errorOf(failure)
	}
	if slices.ContainsFunc(m.pool.endpoints, (*endpoint).isUsable) {
		return nil
	}
	failure.Reason = ErrNoConnection
	failure.Addrs = m.Addrs()
	return m.errorOf(failure)
}

// Addrs says what is known of each address.
func (m *Machine) Addrs() []AddrError { return m.pool.describe(nil) }

// describe adds the other addresses to those of which a call has its own experience.
func (p *pool) describe(own []AddrError) []AddrError {
	all := slices.Clone(own)
	for _, e := range p.endpoints {
		if indexOfAddr(all, e.address.Text) < 0 {
			all = append(all, e.describe())
		}
	}
	p.explainRedirect(all)
	return all
}

func indexOfAddr(all []AddrError, addr string) int {
	return slices.IndexFunc(all, func(a AddrError) bool { return a.Addr == addr })
}

// at returns the endpoint that lies so many steps after the cursor.
func (p *pool) at(steps int) *endpoint { return p.endpoints[(p.cursor+steps)%len(p.endpoints)] }

// rotation yields each endpoint once, from the cursor on.
func (p *pool) rotation() iter.Seq[*endpoint] {
	return func(yield func(*endpoint) bool) {
		for steps := range p.endpoints {
			if !yield(p.at(steps)) {
				return
			}
		}
	}
}

// giveTurn moves the cursor to n until n is written, so that the acquires of a moment share one write. Only acquires call it.
func (p *pool) giveTurn(n *Conn) {
	i := slices.Index(p.endpoints, n.endpoint.home)
	if i >= 0 {
		p.cursor = i
		p.turn = n
	}
}

// endTurn moves the cursor on if n has the turn.
func (p *pool) endTurn(n *Conn) {
	if p.turn == n {
		p.cursor = (slices.Index(p.endpoints, n.endpoint.home) + 1) % max(len(p.endpoints), 1)
		p.turn = nil
	}
}

// connSet is a small set of connections.
type connSet []*Conn

func (s connSet) has(n *Conn) bool { return slices.Contains(s, n) }

func (s *connSet) add(n *Conn) {
	if !s.has(n) {
		*s = append(*s, n)
	}
}

func (s *connSet) clear() {
	clear(*s)
	*s = (*s)[:0]
}

// pick chooses the connection for a request that is no acquire: origin while that is live, else the next in the
// rotation. If these are full, the result is a full one, because a spare would only redirect the request. It is a
// spare if there is no other, and nil if none has the profiles.
func (p *pool) pick(origin *Conn, avoid connSet, needs profiles) *Conn {
	suits := func(n *Conn) bool { return n.isUsable() && n.speaks(needs) && !avoid.has(n) }
	var full, spare *Conn
	if suits(origin) {
		if !origin.isFull() {
			return origin
		}
		full = origin
	}
	for e := range p.rotation() {
		switch {
		case !suits(e.conn):
		case e.isSpare:
			spare = cmp.Or(spare, e.conn)
		case e.conn.isFull():
			full = cmp.Or(full, e.conn)
		default:
			return e.conn
		}
	}
	return cmp.Or(full, spare)
}

// pickInTurn is pick for a release, a keep or a cancel that the connections in failed have not served.
//
// Every node gets its turn before one is asked again, and then the addresses that are down are dialled.
// Otherwise a holder could go back and forth between two nodes of a minority, and lose its lock while the
// majority serves.
func (p *pool) pickInTurn(origin *Conn, failed *connSet, needs profiles) *Conn {
	n := p.pick(origin, *failed, needs)
	if n != nil || len(*failed) == 0 {
		return n
	}
	failed.clear()
	n = p.pick(origin, nil, needs)
	if n == nil {
		return nil
	}
	p.askedInVain()
	for _, e := range p.endpoints {
		if e.conn == nil {
			e.demand()
		}
	}
	return n
}

// dialInTurn dials one more address that is down. dials is the caller's place among the addresses.
func (p *pool) dialInTurn(dials *int) {
	for range p.endpoints {
		e := p.at(*dials)
		*dials++
		if e.isResting() {
			e.demand()
			return
		}
	}
}

// mayBeRestarting reports whether the client has just lost its last connection, and no server has refused its secret
// since (SPEC.md 13.7).
func (p *pool) mayBeRestarting() bool {
	isRecent := p.lostAt != 0 && p.m.now < p.lostAt+restartFor
	answers := func(e *endpoint) bool { return e.isLive() || isUnauthorized(e.lastErr) }
	return isRecent && !slices.ContainsFunc(p.endpoints, answers)
}

// isUnreachable reports whether the last dial of every address has failed.
func (p *pool) isUnreachable() bool {
	return !slices.ContainsFunc(p.endpoints, func(e *endpoint) bool { return e.failures == 0 })
}

// needsTLS reports whether every address is refused, because the secret would leave this machine in clear text
// (SPEC.md 13.35). No wait cures that.
func (p *pool) needsTLS() bool {
	return !slices.ContainsFunc(p.endpoints, func(e *endpoint) bool { return !errors.Is(e.lastErr, ErrNeedsTLS) })
}

// refusesSecret reports whether every server has refused the client's secret. Showing it again soon would
// change nothing, and servers count wrong secrets.
func (p *pool) refusesSecret() bool {
	return !slices.ContainsFunc(p.endpoints, func(e *endpoint) bool { return !isUnauthorized(e.lastErr) })
}
