package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// A client that is frozen may stall a key once, and no other client may be passed over (SPEC.md 6.8).

const frozenAfter = locktable.Time(5 * time.Second)

// silence is what a node knows of the life of a session's client.
type silence struct {
	heardAt locktable.Time
	caller  string // what the client's nonces have in common; "" before the first one
}

// freeze is the moment at which a request's client has stalled its key, and was silent.
type freeze struct {
	lastToken uint64 // an earlier grant may still wait for its answer
}

// nextNonce has a prefix of 16 characters or more, which some clients share, and a counter.
func (c *client) nextNonce() string {
	c.nonces++
	prefix := c.tie()
	if prefix == "" {
		prefix = "without-a-tie-"
	}
	return fmt.Sprintf("%sc%d-%d", prefix, c.id, c.nonces)
}

func callerOf(nonce string) string { return nonce[:strings.LastIndex(nonce, "-")+1] }

// faultClientFreeze has a client ask for one key over two connections, and then stand still for longer than a lease.
func (s *Sim) faultClientFreeze() {
	c := s.someClient()
	x := c.session(-1)
	if c.paused || x == nil {
		return
	}
	c.other(x)
	key := s.drawKey()
	s.later(4*s.plan.latency, func() {
		if c.paused {
			return
		}
		c.beginSeveral(key)
		second := c.second
		if second != nil && second.connected {
			c.second, c.sessions[second.n.id] = c.sessions[second.n.id], second
			c.beginSeveral(key)
		}
		c.pause(s.between(6*time.Second, 12*time.Second))
	})
}

// beginSeveral begins as many calls for the key as the checks of the run allow on one connection.
func (c *client) beginSeveral(key string) {
	if c.s.plan.sameKeys {
		for range 3 {
			c.begin(key)
		}
		return
	}
	x := c.session(-1)
	isForKey := func(r *request) bool { return r.key == key }
	if x != nil && !slices.ContainsFunc(x.unanswered, isForKey) {
		c.begin(key)
	}
}

// noteNonce is node.conn.noteNonce. A session of ask is like one of the HTTP server.
func (x *session) noteNonce(r *request) {
	if x.caller != "" || r.nonce == "" || x.down == nil {
		return
	}
	x.caller = callerOf(r.nonce)
	x.p.admit.Clients.Add(x.id, r.line.Nonce, r.line.Owner, x)
}

// stalled marks the requests that the node must pass over.
func (p *process) stalled(stall *locktable.Stall, _ int) {
	holder := callerOf(string(stall.Nonce.Bytes()))
	sessions := p.sessionsOf(holder)
	last := p.sessions[stall.Session]
	if len(sessions) == 0 && last != nil {
		sessions = p.sessionsOf(last.caller) // it may have resumed the lock
	}
	isLively := func(x *session) bool { return p.Now()-x.heardAt < frozenAfter }
	if slices.ContainsFunc(sessions, isLively) {
		return
	}
	for _, x := range sessions {
		for _, r := range x.pending {
			if r.key == string(stall.Key) && r.nonce != "" && r.frozen == nil {
				r.frozen = &freeze{p.shardOf(r.key).admit.Table.HighestToken()}
			}
		}
	}
}

func (p *process) sessionsOf(caller string) (sessions []*session) {
	for _, x := range p.sessionList {
		if caller != "" && x.caller == caller {
			sessions = append(sessions, x)
		}
	}
	return sessions
}

// checkFrozen is called with the end of each acquire.
func (p *process) checkFrozen(r *request, e *locktable.Effect) {
	isNewGrant := e.Kind == locktable.Granted && !e.Repeat && r.frozen != nil && e.Token > r.frozen.lastToken
	switch {
	case isNewGrant:
		p.s.fail("n%d grants %s to c%d, which is frozen and has stalled that key already", p.n.id, r.key, r.session.c.id)
	case e.Kind != locktable.PassedOver:
	case r.frozen == nil:
		p.s.fail("n%d passes over #%d, whose client is not frozen or has not stalled %s", p.n.id, r.id, r.key)
	default:
		p.s.count("frozen clients passed over")
	}
}

// LastRead implements admit.Connection.
func (x *session) LastRead() locktable.Time { return x.heardAt }
