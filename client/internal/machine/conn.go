package machine

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// closeFlush is how long a closing connection has for its last lines.
const closeFlush = 250 * time.Millisecond

// Conn is one connection, from the start of its dial. Its exported methods are the driver's inputs, and do
// nothing once it is dead.
type Conn struct {
	// Socket belongs to the driver.
	Socket any

	m        *Machine
	endpoint *endpoint
	state    connState
	peer     Address // the other end
	isSecure bool    // it has TLS
	dial     dial
	hello    hello
	silence  silence

	out       []byte
	hasOutput bool // the driver was told of out
	// These have the fast releases whose lines are in out, and those whose lines the driver is writing.
	unwrittenFast, writingFast []*delivery

	pending pending
	// provenSince is when the latest request was sent that has been answered. All that the server does
	// after reading that request happens later.
	provenSince Time
	openedAt    Time
	astrayUntil Time // until then a new connection to its address may do better (astray.go)

	// isAdmitted: an acquire or a W was answered, so the connection is within the server's limits.
	isAdmitted bool
	// isOverLimit: the server has refused the connection, and none of its acquires had an effect (SPEC.md 11.5).
	isOverLimit bool
}

type connState uint8

const (
	connDialling connState = iota
	connGreeting           // its hello is unanswered
	connLive
	connClosing // the client is closed, and reads the last answers
	connDead
)

// answer is a parsed line. It is valid only while it is being handled.
type answer struct {
	protocol.Answer
	line []byte
}

func (ans *answer) isError(code protocol.Code) bool {
	return ans.Op == protocol.OpError && ans.Code == code
}

// saysNotNow reports whether a release, a cancel or a keep had no effect, and another try may succeed.
func (ans *answer) saysNotNow() bool {
	return ans.isError(protocol.CodeNoActive) || ans.isError(protocol.CodeStopping) ||
		ans.isError(protocol.CodeLimit) || ans.isError(protocol.CodeQueueFull)
}

func newConn(e *endpoint) *Conn {
	n := &Conn{m: e.m, endpoint: e}
	n.dial.conn = n
	n.hello.conn = n
	n.silence.conn = n
	return n
}

// isLive and isUsable accept a nil connection.
func (n *Conn) isLive() bool { return n != nil && n.state == connLive }

// isUsable reports whether new requests may go to the connection.
func (n *Conn) isUsable() bool { return n.isLive() && !n.silence.isSilent }

// Pending returns how many requests are unanswered.
func (n *Conn) Pending() int { return n.pending.all.len }

// sent enters a request whose line was just appended to out.
func (n *Conn) sent(r *request) {
	r.conn = n
	r.sent = n.m.now
	n.pending.push(r)
	n.silence.noteRequest()
	if !n.hasOutput {
		n.hasOutput = true
		n.m.emit(Write{n})
	}
}

// Unwritten returns how many bytes [Conn.TakeOutput] has.
func (n *Conn) Unwritten() int { return len(n.out) }

// TakeOutput returns the bytes to write, in exchange for a buffer that the driver has no more use for. The
// driver calls [Conn.Written] or [Conn.Closed] before it takes more.
func (n *Conn) TakeOutput(spare []byte) []byte {
	out := n.out
	n.out = spare[:0]
	n.hasOutput = false
	n.m.pool.endTurn(n)
	n.writingFast, n.unwrittenFast = n.unwrittenFast, n.writingFast[:0]
	return out
}

// Written says that the system has taken all bytes of the last TakeOutput.
func (n *Conn) Written() {
	for _, d := range n.writingFast {
		d.letBlockGoOn()
	}
	clear(n.writingFast)
}

// Received says that lines has been fed more bytes, and takes all whole lines from it.
func (n *Conn) Received(lines *protocol.Lines) {
	if n.state == connDead {
		return
	}
	n.silence.noteBytes()
	ans := &n.m.answer
	for n.state != connDead {
		line, found, err := lines.Next()
		switch {
		case err != nil:
			n.violated("a line longer than 1024 bytes")
		case !found:
			n.m.backlog.onTimer()
			n.m.offerRoom()
			return
		case protocol.ParseAnswer(line, &ans.Answer) != nil:
			n.malformed(line)
		default:
			ans.line = line
			n.answered(ans)
		}
	}
}

// answered gives an answer to the oldest request that it can belong to. An answer that fits nothing ends the
// connection (SPEC.md 13.13): requests have no numbers, so every later answer could reach the wrong call.
func (n *Conn) answered(ans *answer) {
	if ans.Op == protocol.OpError && ans.Key == nil {
		// The text may tell why, as to a client that speaks no TLS to a server that does.
		n.isOverLimit = ans.Code == protocol.CodeLimit && !n.isAdmitted
		n.warnAndReset(fmt.Errorf("reset: an error that belongs to no request: %w", n.m.refusalOf(ans)))
		return
	}
	r := n.oldestPending(ans.For, ans.Key)
	misfit := n.misfit(r, ans)
	if misfit != "" {
		n.violated(misfit)
		return
	}
	r.endPending()
	n.provenSince = max(n.provenSince, r.sent)
	if r.owner != nil {
		r.owner.answered(r, ans)
	}
	n.m.freeRequest(r)
}

// misfit says why ans can't be the answer to r, or returns "".
func (n *Conn) misfit(r *request, ans *answer) string {
	if r == nil {
		return "an answer to a request that is not pending"
	}
	switch ans.Op {
	case protocol.OpRelease, protocol.OpKeep, protocol.OpFinish:
		if ans.Token != r.token {
			return "an answer with another token"
		}
	case protocol.OpCancel:
		if string(ans.Nonce) != string(r.nonce.bytes()) {
			return "an answer with another nonce"
		}
	case protocol.OpAcquire:
		// Two calls with one token would be two holders that no fence can tell apart.
		if n.m.grants.knows(r.keyState, ans.Token) && !r.wasAskedElsewhere() {
			return "a grant that was already given to another call"
		}
	}
	return ""
}

// malformed names the usual cause of a line that is no answer, which is the wrong port (SPEC.md 13.33).
func (n *Conn) malformed(line []byte) {
	switch {
	case !strings.HasPrefix(string(line), "HTTP/"):
		n.violated("a line that is no answer")
	case n.endpoint.spokeHTTP:
		n.Closed(errSpeaksHTTP)
	default:
		n.endpoint.spokeHTTP = true
		n.warnAndReset(errSpeaksHTTP)
	}
}

func (n *Conn) violated(what string) {
	n.warnAndReset(fmt.Errorf("reset: the server sent %s", what))
}

func (n *Conn) warnAndReset(reason error) {
	n.m.log(slog.LevelWarn, "stile: connection "+reason.Error(), "addr", n.Address().Text)
	n.Closed(reason)
}

// halfClose lets the connection write what it has, and read the answers for a moment.
func (n *Conn) halfClose() {
	n.state = connClosing
	n.m.timers.set(&n.silence.timer, &n.silence, n.m.now+closeFlush)
	n.m.emit(HalfClose{n})
}

// Closed says that the connection, its dial or the preparation of that has failed. The machine calls it too,
// to give a connection up.
//
// The connection is reset, so that no unsent byte reaches the server after its call has moved on. The owners
// of its requests are told in the order in which they sent them, which keeps their order on the next one.
func (n *Conn) Closed(reason error) {
	m := n.m
	was := n.state
	if was == connDead {
		return
	}
	n.state = connDead
	n.out = nil
	m.timers.stop(&n.dial.timer)
	m.timers.stop(&n.silence.timer)
	m.emit(Reset{n})
	m.wakeBacklog()
	if was != connDialling {
		n.endpoint.lost(reason, was == connLive)
	}
	for n.Pending() > 0 {
		r := n.pending.all.head.item
		r.endPending()
		if r.owner != nil {
			r.owner.dropped(r, reason)
		}
		m.freeRequest(r)
	}
	if was == connDialling || was == connGreeting {
		n.dial.failed(reason)
		return
	}
	m.offerConnections()
	m.offerRoom()
}
