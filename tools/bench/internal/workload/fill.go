package workload

import (
	"crypto/rand"
	"fmt"
	"strconv"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/tools/internal/load"
)

// batch is how many acquires are sent at once, and how many wait on one connection.
const batch = 1000

// forever is a lease that outlasts every measurement.
func forever() time.Duration { return 12 * time.Hour }

// heldKey returns a key of 24 bytes that no load uses.
func heldKey(i int) []byte {
	return strconv.AppendInt([]byte("stile-bench/held"), int64(10_000_000+i), 10)
}

// session is a connection that sets up holders and waiters.
type session struct {
	*load.Conn
	way      way
	prefix   string // of its nonces
	acquires int    // so far; it starts at the session's number, so that not all cancel their first
	token    uint64 // of the last grant
}

// open opens connections, and waits until the node serves each.
func (t *trial) open(w way, count int) (all []*session, err error) {
	for i := range count {
		s := &session{way: w, prefix: rand.Text()[:16], acquires: i}
		if s.Conn, err = load.Dial(t.ctx, t.node.Listen); err != nil {
			return nil, fmt.Errorf("connection %d of %d (see ulimit -n): %w", i+1, count, err)
		}
		if err := (load.Stile{Nonces: w.nonces}).Greet(s.Conn); err != nil {
			return nil, err
		}
		if err := s.expectGrants(0); err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// acquire appends an acquire. In the way that cancels, some are followed by a second one
// for the same key, which waits and is cancelled.
func (s *session) acquire(key []byte, lease time.Duration) {
	var nonce []byte
	if s.acquires++; s.way.nonces {
		nonce = strconv.AppendInt([]byte(s.prefix), int64(s.acquires), 10)
	}
	s.Out = protocol.AppendAcquire(s.Out, key, 0, lease, nonce, 0)
	if s.way.cancels && s.acquires%cancelEvery == 0 {
		nonce = append(nonce, '-')
		s.Out = protocol.AppendAcquire(s.Out, key, 0, lease, nonce, 0)
		s.Out = protocol.AppendCancel(s.Out, key, nonce)
	}
}

// expect reads the next answer, which must have the op. It skips those to cancelled waits.
func (s *session) expect(op protocol.Op) error {
	a, err := s.Answer()
	for err == nil && s.way.cancels && (a.Op == protocol.OpTimeout || a.Op == protocol.OpCancel) {
		a, err = s.Answer()
	}
	switch {
	case err != nil:
		return fmt.Errorf("waiting for the answer %s: %w", op, err)
	case a.Op != op:
		return fmt.Errorf("%w: %q, where %s was due", load.ErrWrong, protocol.AppendAnswer(nil, &a), op)
	case op != protocol.OpAcquire:
		return nil
	case a.Token <= s.token:
		return fmt.Errorf("%w: token %d is granted after token %d", load.ErrWrong, a.Token, s.token)
	}
	s.token = a.Token
	return nil
}

// expectGrants waits until the node has handled all requests, and checks how many it granted.
func (s *session) expectGrants(count int) error {
	s.Out = protocol.AppendPing(s.Out, []byte("done"))
	for range count {
		if err := s.expect(protocol.OpAcquire); err != nil {
			return err
		}
	}
	return s.expect(protocol.OpPing)
}

// fill acquires the first keys of heldKey, and leaves them held.
func (t *trial) fill(w way, keys int, lease func() time.Duration) error {
	sessions, err := t.open(w, 1)
	for first := 0; first < keys && err == nil; first += batch {
		count := min(batch, keys-first)
		for i := range count {
			sessions[0].acquire(heldKey(first+i), lease())
		}
		err = sessions[0].expectGrants(count)
	}
	return err
}

// enqueue has one session after the other send a batch of acquires for keys that are held.
func enqueue(sessions []*session, keys int) error {
	for _, s := range sessions {
		for i := range batch {
			s.acquire(heldKey(i%keys), forever())
		}
		if err := s.expectGrants(0); err != nil {
			return err
		}
	}
	return nil
}
