package machine

import (
	"errors"
	"strconv"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// The times of SPEC.md 13.3.
const (
	pingWhenBusy    = time.Second      // without a byte, while anything is unanswered
	PingWhenIdle    = 15 * time.Second // so that the server does not close the connection
	silentAfterPing = 200 * time.Millisecond
	ResetAfterPing  = 2 * time.Second
)

var errSilent = errors.New("no answer, not even to a ping, for 2 seconds")

// silence is the part of a connection that watches for a server that is gone without a word. It owns the P.
//
// A silent connection gets no new requests, and what waits on it is asked elsewhere as well. While an acquire
// waits, each answered ping also proves that its lease has not begun (acquire_confirm.go).
type silence struct {
	conn  *Conn
	timer timer // never later than what is due

	heardAt   Time // the last byte, or the start
	busySince Time // the first request since nothing was unanswered
	pingedAt  Time // 0 unless a ping is unanswered
	pings     uint64
	hasHeard  bool
	isSilent  bool
}

func (s *silence) start() { s.heardAt = s.conn.m.now }

func (s *silence) noteRequest() {
	m := s.conn.m
	if s.conn.Pending() == 1 {
		s.busySince = m.now
	}
	m.timers.setBy(&s.timer, s, m.now+pingWhenBusy)
}

func (s *silence) noteBytes() {
	n := s.conn
	s.heardAt = n.m.now
	s.hasHeard = true
	if !s.isSilent {
		return
	}
	s.isSilent = false
	n.m.offerConnections()
	for r := range n.pending.all.all() {
		a, isAcquire := r.owner.(*acquire)
		if isAcquire {
			n.m.order.letGoOn(a.younger())
		}
	}
}

// due returns the time of the next thing to do.
func (s *silence) due() Time {
	switch {
	case s.isSilent:
		return max(s.heardAt, s.pingedAt) + ResetAfterPing
	case s.pingedAt != 0:
		return max(s.heardAt, s.pingedAt) + silentAfterPing
	case s.conn.Pending() > 0:
		return max(s.heardAt, s.busySince) + pingWhenBusy
	}
	return s.heardAt + PingWhenIdle
}

func (s *silence) onTimer() {
	n := s.conn
	switch {
	case n.state == connClosing:
		n.Closed(ErrClosed)
		return
	case n.m.now < s.due():
	case s.isSilent:
		n.Closed(errSilent)
		return
	case s.pingedAt != 0:
		s.fallSilent()
	default:
		s.ping()
	}
	n.m.timers.set(&s.timer, s, s.due())
}

// fallSilent has all that waits on the connection asked elsewhere, in the order in which it was sent. A
// delivery sees to that at its next turn.
func (s *silence) fallSilent() {
	n := s.conn
	s.isSilent = true
	n.m.pool.troubles++
	n.m.wakeBacklog()
	for r := range n.pending.all.all() {
		switch owner := r.owner.(type) {
		case *acquire:
			owner.askElsewhere(r)
		case *keep:
			owner.wake()
		case *delivery:
			n.m.order.letGoOn(r.follower())
		}
	}
}

func (s *silence) ping() {
	n := s.conn
	s.pings++
	s.pingedAt = n.m.now
	word := strconv.FormatUint(s.pings, 36)
	n.out = protocol.AppendPing(n.out, []byte(word))
	n.sent(n.m.newRequest(protocol.OpPing, word, s))
}

// answered takes any answer for a pong, because a server that does not know pings is alive too.
func (s *silence) answered(*request, *answer) {
	s.pingedAt = 0
	s.conn.m.timers.setBy(&s.timer, s, s.due())
}

func (*silence) dropped(*request, error) {}
