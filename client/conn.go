package client

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// conn is one connection. It lives from the end of the dial to fail; all but
// the two goroutines' reading and writing happens under Client.mu.
type conn struct {
	c        *Client
	endpoint *endpoint
	id       uint64 // never 0, never used twice
	nc       net.Conn
	target   string  // what was dialled
	peer     address // the other end, if peerOK
	peerOK,
	secure bool

	live                       bool // its hello was answered: it may serve
	wasLive                    bool
	dead                       bool // given up
	closing                    bool // the client is closing: half-close once all is written
	keep, resume, share, value bool // profiles of the peer
	cluster                    bool

	admitted bool // an acquire or a W was answered, so the connection is within the server's limits
	// overLimit: the server has refused the connection, and none of its acquires had an effect (SPEC.md 11.5).
	overLimit bool

	secret   string    // for a later hello
	welcomed time.Time // when the profiles were last learnt
	asked    time.Time // when the request that told them was sent
	greeting bool      // a hello is unanswered

	line []byte // of the answer that is being dealt with
	pend pending
	output
	gone chan struct{} // closed by fail

	// answeredSent is the send of the latest request that was answered: what
	// the server does after reading it happens later than that.
	answeredSent time.Time

	silence silence
}

// start makes a connection of nc and says hello. The caller runs read; the
// flusher has a goroutine of its own.
func (s *endpoint) start(nc net.Conn, secret string, now time.Time) *conn {
	c := s.c
	c.nextID++
	n := &conn{
		c: c, endpoint: s, id: c.nextID, nc: nc,
		output: output{wake: make(chan struct{}, 1)},
		gone:   make(chan struct{}),
	}
	_, n.secure = nc.(*tls.Conn)
	_, n.tcp = carrier(nc).(*net.TCPConn)
	n.peer, n.peerOK = peerAddress(nc)
	n.silence.start(n, now)
	s.conn = n
	c.wg.Add(1)
	go n.flush()

	if s.listed || n.secure {
		n.secret = secret
	}
	n.sayHello(now)
	return n
}

func (n *conn) sayHello(now time.Time) {
	n.greeting = true
	n.out = protocol.AppendHello(n.out, []byte(n.c.cfg.name), []byte(n.secret))
	r := n.c.free.request()
	r.op, r.key, r.owner = opH, protocol.Version, (*hello)(n)
	n.sent(r, now)
}

// mayLearnValue asks a peer again that did not list the profile value, which a cluster gains
// when its version rises (SPEC.md 13.20). It does so if the list is old, or if a cluster was asked
// for it before since. It reports whether the answer is pending.
func (n *conn) mayLearnValue(now, since time.Time) bool {
	stale := now.Sub(n.welcomed) > helloFresh || n.cluster && n.asked.Before(since)
	if n.value || !stale {
		return false
	}
	if !n.greeting {
		n.sayHello(now)
	}
	return true
}

// lacksValues takes the refusal of r for a hello without the profile value (SPEC.md 13.20).
func (n *conn) lacksValues(r *request, now time.Time) {
	n.value, n.welcomed = false, now
	n.asked = later(n.asked, r.sent)
}

// usable reports whether new requests may go to the connection.
func (n *conn) usable() bool { return n != nil && n.live && !n.silence.silent }

// sent enters a request whose line was just appended to out.
func (n *conn) sent(r *request, now time.Time) {
	r.conn, r.sent = n, now
	n.pend.push(r)
	n.silence.busy(n, now)
	n.kick()
}

// halfClose ends the output; what the server still has to say is read until
// it closes too, within closeFlush.
func (n *conn) halfClose() {
	if h, ok := n.nc.(interface{ CloseWrite() error }); ok && h.CloseWrite() == nil {
		return
	}
	n.c.mu.Lock()
	n.fail(ErrClosed)
	n.c.mu.Unlock()
}

func (n *conn) closeSoon(now time.Time) {
	if !n.live {
		n.fail(ErrClosed)
		return
	}
	n.closing = true
	n.nc.SetReadDeadline(now.Add(closeFlush))
	n.kick()
}

// lateCalls are calls that ended while the client was locked, and whose callers
// are told after that: else each would wake up only to wait for the lock.
type lateCalls struct {
	acquires   []*acquire
	deliveries []*delivery
}

func (l *lateCalls) tell() {
	for _, a := range l.acquires {
		a.done <- struct{}{}
	}
	for _, d := range l.deliveries {
		d.tell()
	}
	clear(l.acquires)
	clear(l.deliveries)
	l.acquires, l.deliveries = l.acquires[:0], l.deliveries[:0]
}

// read reads until the connection ends.
func (n *conn) read() {
	var lines protocol.Lines
	var a protocol.Answer
	var late lateCalls
	for {
		m, err := n.nc.Read(lines.Free())
		lines.Fed(m)
		n.c.mu.Lock()
		n.c.late = &late
		goOn := n.handle(&lines, &a, m, err)
		n.c.late = nil
		n.c.manyCallers = len(late.acquires)+len(late.deliveries) > 1
		n.c.mu.Unlock()
		late.tell()
		if !goOn {
			return
		}
	}
}

// handle deals with all whole lines of one read. It returns false when the
// connection is over.
func (n *conn) handle(lines *protocol.Lines, a *protocol.Answer, m int, err error) bool {
	if n.dead {
		return false
	}
	now := time.Now()
	if m > 0 {
		if n.silence.heard(now) {
			n.c.wake(now)
			n.nudgeAll(now)
		}
	}
	for {
		line, ok, lineErr := lines.Next()
		if lineErr != nil {
			n.violation("a line longer than 1024 bytes")
			return false
		}
		if !ok {
			break
		}
		if protocol.ParseAnswer(line, a) != nil {
			n.violation("a line that is no answer")
			return false
		}
		n.line = line
		if n.answer(a, now); n.dead {
			return false
		}
	}
	n.c.fill(now)
	if err != nil {
		if errors.Is(err, io.EOF) {
			err = errors.New("closed by the server")
		}
		n.fail(err)
		return false
	}
	return true
}

// answer gives an answer to the oldest request that it can belong to. One
// that fits nothing ends the connection: every later answer would be in
// doubt.
func (n *conn) answer(a *protocol.Answer, now time.Time) {
	if a.Op == protocol.OpError && a.Key == nil {
		// Said before anything was asked, as to a client that speaks no TLS to
		// a server that does: the text may tell why.
		err := serverError(a)
		n.overLimit = a.Code == protocol.CodeLimit && !n.admitted
		n.reset(fmt.Errorf("reset: an error that belongs to no request: %w", err))
		return
	}
	r := n.pend.oldest(a.For, a.Key)
	if r == nil {
		n.violation("an answer to a request that is not pending")
		return
	}
	switch a.Op {
	case opR, opK, opF:
		if a.Token != r.token {
			n.violation("an answer with another token")
			return
		}
	case opC:
		if string(a.Nonce) != string(r.nonce.bytes()) {
			n.violation("an answer with another nonce")
			return
		}
	case opA:
		if n.c.known(r.key, a.Token) && !r.askedTwice() {
			n.violation("a grant that was already given to another call")
			return
		}
	}
	n.pend.pop(r)
	if r.sent.After(n.answeredSent) {
		n.answeredSent = r.sent
	}
	if r.owner != nil {
		r.owner.answered(r, a, now)
	}
	n.c.free.putRequest(r)
}

// violation resets the connection after something that a sound server never
// sends.
func (n *conn) violation(what string) {
	n.reset(fmt.Errorf("reset: the server sent %s", what))
}

func (n *conn) reset(reason error) {
	n.c.cfg.log.Warn("stile: connection "+reason.Error(), "addr", n.endpoint.addr.text)
	n.fail(reason)
}

// fail gives the connection up: it is reset, so that no unsent byte is
// delivered later, and everything it owes is told so in the order it was
// sent.
func (n *conn) fail(reason error) {
	if n.dead {
		return
	}
	now := time.Now()
	n.dead, n.live = true, false
	n.silence.stop()
	close(n.gone)
	reset(n.nc)
	n.endpoint.lost(n, reason, now)
	for r := n.pend.takeAll(); r != nil; {
		next := r.next
		if r.owner != nil {
			r.owner.dropped(r, reason, now)
		}
		n.c.free.putRequest(r)
		r = next
	}
	n.c.wake(now)
	n.c.fill(now)
}

// reset closes nc without delivering what it still buffers. Under TLS it is
// the carrying connection that is reset: a farewell could block.
func reset(nc net.Conn) {
	nc = carrier(nc)
	if l, ok := nc.(interface{ SetLinger(sec int) error }); ok {
		l.SetLinger(0)
	}
	nc.Close()
}

// carrier returns the connection under TLS, or nc itself.
func carrier(nc net.Conn) net.Conn {
	if t, ok := nc.(*tls.Conn); ok {
		return t.NetConn()
	}
	return nc
}

// hello is the owner of a connection's first request, and of a later H.
type hello conn

func (h *hello) answered(r *request, a *protocol.Answer, now time.Time) {
	n := (*conn)(h)
	switch {
	case a.Op == opH:
		n.keep, n.resume, n.share = a.HasProfile("keep"), a.HasProfile("resume"), a.HasProfile("share")
		n.value, n.cluster = a.HasProfile("value"), a.HasProfile("cluster")
	case a.Op == protocol.OpError && a.Code == protocol.CodeUnknownOp:
		// a peer that speaks core only
	case a.Op == protocol.OpError:
		err := fmt.Errorf("hello refused: %w", serverError(a))
		n.c.cfg.log.Warn("stile: "+err.Error(), "addr", n.endpoint.addr.text)
		n.fail(err)
		return
	default:
		n.violation("a redirect in answer to a hello")
		return
	}
	n.welcomed, n.asked, n.greeting = now, r.sent, false
	if n.live {
		n.c.wake(now)
		return
	}
	n.live, n.wasLive = true, true
	n.endpoint.home.goodIP = n.target
	n.endpoint.serves(now)
}

func (h *hello) dropped(*request, error, time.Time) {}
