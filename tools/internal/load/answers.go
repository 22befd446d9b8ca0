package load

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/stile-lock/stile/protocol"
)

// handleAnswers handles all whole lines that were received.
func (c *pipeline) handleAnswers(now instant) error {
	c.requests, c.answered = slices.Delete(c.requests, 0, c.answered), 0
	for {
		line, ok, err := c.conn.lines.Next()
		if err != nil {
			return fmt.Errorf("%w: %w", ErrWrong, err)
		}
		if !ok {
			return nil
		}
		if err = c.wire.parse(line, &c.answer); err == nil {
			err = c.handle(&c.answer, now)
		}
		if err != nil {
			return fmt.Errorf("the answer %.200q: %w", line, err)
		}
	}
}

// match removes the oldest request with the answer's op and key, and returns its slot, or
// nil. Only waiting acquires come before it, so the search is short.
func (c *pipeline) match(a *protocol.Answer) *slot {
	open := c.requests[c.answered:]
	for i, r := range open {
		if r.op == a.For && (a.Key == nil || bytes.Equal(a.Key, r.key[:])) {
			copy(open[1:], open[:i])
			c.answered++
			r.pending--
			return r.slot
		}
	}
	return nil
}

func (c *pipeline) handle(a *protocol.Answer, now instant) error {
	s := c.match(a)
	if s == nil || a.Op == protocol.OpCancel && !bytes.Equal(a.Nonce, s.nonce[:]) {
		return fmt.Errorf("%w: there is no request that it could answer", ErrWrong)
	}
	switch a.Op {
	case protocol.OpAcquire:
		return c.handleGrant(s, a, now)
	case opBusy:
		if s.index < c.Keys {
			return fmt.Errorf("%w: the key is held, although no other request uses it", ErrWrong)
		}
		c.after(retryAfter, s, c.retry)
		return nil
	case protocol.OpTimeout:
		if s.state != gaveUp {
			return fmt.Errorf("%w: the acquire had no limit on waiting", ErrWrong)
		}
	case protocol.OpRelease:
		if a.Token != s.token {
			return fmt.Errorf("%w: the release was of token %d", ErrWrong, s.token)
		}
		c.record(released, now, now-s.released)
	case protocol.OpError: // not-held
		if now < s.until {
			return fmt.Errorf("%w: the lease cannot have ended %v after the acquire", ErrWrong, now-s.sent)
		}
		c.count(&c.counts.Lost)
	}
	c.recycle(s)
	return nil
}

func (c *pipeline) handleGrant(s *slot, a *protocol.Answer, now instant) error {
	if a.Token == 0 { // only Stile tells token and lease
		a.Lease = s.lease
	}
	if a.Lease > s.lease {
		return fmt.Errorf("%w: the lease is %v, but %v was asked for", ErrWrong, a.Lease, s.lease)
	}
	unwanted := s.state == gaveUp
	if unwanted && c.wire.cancels() {
		// The cancel ends this grant, so the next holder may be in the ledger already.
		if last := c.ledger[s.index].token.Load(); a.Token <= s.floor || a.Token == last {
			return fmt.Errorf("%w: token %d is granted after token %d", ErrWrong, a.Token, last)
		}
		c.released.Store(0)
		c.recycle(s)
		return nil
	}
	s.state, s.token, s.until = holding, a.Token, s.sent+a.Lease
	if err := c.granted(&s.pair, now); err != nil {
		return err
	}
	if c.Hold == 0 || unwanted || c.over(now) {
		c.release(s, now)
	} else {
		c.after(c.Hold, s, c.release)
	}
	return nil
}
