package machine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// maxUnlisted limits how many addresses redirects can make a client dial.
	maxUnlisted = 16
	// retireAfter is how long such an address stays after it has ceased to serve (SPEC.md 13.8).
	retireAfter = 30 * time.Second
)

// follow returns the endpoint that a redirect on n names, and dials it if it is down. n becomes a spare.
// A redirect that is refused counts as an answer that no active server is known (SPEC.md 13.9).
func (p *pool) follow(n *Conn, to string) (*endpoint, error) {
	if n.state == connClosing {
		return nil, ErrClosed
	}
	p.troubles++
	n.endpoint.home.isSpare = true
	n.endpoint.home.ceases()
	for _, e := range p.endpoints {
		if e.leadsTo(to) && e != n.endpoint.home {
			e.isSpare = false // the redirect's own address may be of no use to this client (SPEC.md 13.5)
		}
	}
	p.markAstray(n, to)
	target, err := p.targetOf(n, to)
	p.lastRedirect = redirect{sender: n.Address().Text, to: to, isSecure: n.isSecure, target: target, refusal: err}
	if err != nil {
		p.m.warn("stile: redirect refused", "from", n.Address().Text, "to", to, "reason", err)
		return nil, err
	}
	if target.conn == nil {
		target.demand()
	}
	return target, nil
}

func (p *pool) targetOf(n *Conn, to string) (*endpoint, error) {
	address, err := ParseAddress(to)
	switch {
	case err != nil:
		return nil, err
	case address.ip.IsUnspecified():
		return nil, errors.New("it is the unspecified address")
	case address.IsSame(n.Address()) || address.IsSame(n.peer):
		return nil, errors.New("it leads back to the server that sent it")
	case address.isLoopback() && !n.peer.isLoopback():
		return nil, errors.New("it is a loopback address of another machine")
	}
	known := p.bringBack(address)
	switch {
	case known != nil:
		return known, nil
	case p.m.settings.OnlyListed:
		return nil, errors.New("it is not among the addresses that the client was given")
	case !p.makeRoomForUnlisted():
		return nil, fmt.Errorf("%d addresses that the client was not given are in use already", maxUnlisted)
	}
	added := p.add(address, false)
	added.ceases()
	return added, nil
}

// bringBack returns the spares of an address to the rotation. The result is one of its endpoints, or nil.
func (p *pool) bringBack(address Address) *endpoint {
	var found *endpoint
	for _, e := range p.endpoints {
		if !e.address.IsSame(address) {
			continue
		}
		e.isSpare = false
		if found == nil || found.conn == nil {
			found = e
		}
	}
	if found != nil && found.isLive() {
		found.serves()
	}
	return found
}

// makeRoomForUnlisted reports whether one more address fits. If need be, it retires the one that has not
// served for longest.
func (p *pool) makeRoomForUnlisted() bool {
	count := 0
	var oldest *endpoint
	for _, e := range p.endpoints {
		if e.isListed {
			continue
		}
		count++
		canGo := e.ceasedAt != 0 && !e.isTrying
		if canGo && (oldest == nil || e.ceasedAt < oldest.ceasedAt) {
			oldest = e
		}
	}
	if count == maxUnlisted && oldest != nil {
		oldest.retire()
		count--
	}
	return count < maxUnlisted
}

func (e *endpoint) serves() {
	e.ceasedAt = 0
	e.m.timers.stop(&e.retireTimer)
}

// ceases has an unlisted address retired in a while, unless it serves again.
func (e *endpoint) ceases() {
	if !e.isListed && !e.isStopped && e.ceasedAt == 0 {
		e.ceasedAt = e.m.now
		e.m.timers.set(&e.retireTimer, onTimer(e.retire), e.m.now+retireAfter)
	}
}

func (e *endpoint) retire() {
	if e.isTrying {
		e.m.timers.set(&e.retireTimer, onTimer(e.retire), e.m.now+time.Second)
		return
	}
	p := &e.m.pool
	e.stop()
	e.m.tellLifelines(Retired{e.address})
	i := slices.Index(p.endpoints, e)
	p.endpoints = slices.Delete(p.endpoints, i, i+1)
	if p.cursor > i {
		p.cursor--
	}
	p.cursor %= len(p.endpoints)
	if e.conn != nil {
		e.conn.Closed(errors.New("dropped: it has not served for 30 seconds"))
	}
}

// redirect is what an error needs to know of the latest redirect.
type redirect struct {
	sender, to string
	isSecure   bool      // it came over TLS
	target     *endpoint // nil if it was not followed
	refusal    error     // why it was not followed
}

// explainRedirect tells why the latest redirect can't be used, in the words of SPEC.md 13.9. It changes the
// reason of the redirect's sender, unless the sender has answered something else since.
func (p *pool) explainRedirect(all []AddrError) {
	last := &p.lastRedirect
	i := indexOfAddr(all, last.sender)
	if i < 0 || !strings.HasPrefix(strings.TrimPrefix(all[i].Reason, "connected; "), "redirect") {
		return
	}
	why := p.whyUnusable(last)
	if why != "" {
		all[i].Reason = "redirects to " + Shown(last.to) + ", but the client can't use that redirect: " + why +
			". If clients can't reach each node directly, connect them to stiled --listen-forward"
	}
}

// whyUnusable returns "" if the redirect leads to a server.
func (p *pool) whyUnusable(r *redirect) string {
	if r.refusal != nil {
		return r.refusal.Error()
	}
	reachesTarget := func(e *endpoint) bool { return e.isLive() && e.address.IsSame(r.target.address) }
	if slices.ContainsFunc(p.endpoints, reachesTarget) {
		return ""
	}
	wasWithheld := !r.target.isListed && !r.isSecure
	if wasWithheld && isUnauthorized(r.target.lastErr) {
		return "without TLS, the secret is sent only to addresses that the client was given"
	}
	return "there is no connection to that address"
}
