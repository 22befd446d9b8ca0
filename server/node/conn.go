package node

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/accounts"
	"github.com/stile-lock/stile/server/internal/admit"
	"github.com/stile-lock/stile/server/internal/forward"
	"github.com/stile-lock/stile/server/locktable"
	"github.com/stile-lock/stile/server/transport"
)

// conn is a client's connection. One goroutine reads it and handles its lines; answers
// leave through out.
type conn struct {
	n       *Node
	nc      net.Conn
	base    net.Conn        // nc, or the connection below its TLS
	tls     *tls.Conn       // nil: no TLS
	raw     syscall.RawConn // of base; nil if that is not TCP
	session locktable.Session
	addr    netip.Addr // from addressOf
	opened  locktable.Time
	arrival arrival

	// Only the reader uses these.
	lines   protocol.Lines
	req     admit.Request // its Owner stays from one request to the next, and is nil before a hello
	toFlush toFlush
	wrong   int               // secrets
	hasTurn bool              // see nextTurn
	turnOf  *accounts.Account // whose turn it has
	held    bool              // a request was held back in lockShard since the last read

	// Likewise; see places.go, restricted.go and pause.go.
	hasPlace    bool
	countsFor   *accounts.Account
	over        string // the limit that the connection exceeds; empty: none
	restriction restriction
	stage       stage
	pause       pause
	wakeAt      locktable.Time // the deadline of reads; 0: none

	closing atomic.Bool // see shut
	evicted atomic.Bool // its slot is needed

	// passToCluster has read the first bytes, with this error. They are not handled yet.
	early    bool
	earlyErr error

	// tunneled is the client that another node passes on through this connection. It gets the slot next.
	tunneled net.Conn

	// authorized: no secret is needed, or the client has given it. The reader sets it.
	authorized atomic.Bool

	account atomic.Pointer[accounts.Account] // nil: it may do everything, if it is authorized
	toPace  atomic.Int32                     // refusals for its account since the last pause
	secret  atomic.Pointer[[]byte]           // of its last good hello; nil without accounts

	out      outbound
	try      tryWrite               // only the writer uses it, see outbound.writing
	poll     poll                   // likewise
	lastRead atomic.Int64           // locktable.Time
	name     atomic.Pointer[string] // from the client's hello

	httpCaller atomic.Pointer[netip.Addr] // see noteCaller; nil: none

	firstRefused    atomic.Int64  // locktable.Time; see refusedAgain
	firstRefusedKey atomic.Uint64 // its hash

	lifeline atomic.Pointer[admit.Exit] // nil: it is none

	// pending counts the acquires and watches without an answer.
	pending atomic.Int32

	// pendingAt is when the sweep for idle connections last found a pending acquire. Only
	// that sweep uses it.
	pendingAt locktable.Time

	inputEnded bool // only the reader uses it
}

const (
	// lingerFor is how long the node still reads a connection that it closes: a reset
	// could lose the last answer.
	lingerFor = time.Second
	// lingerStopping is the same while the whole node stops.
	lingerStopping = 100 * time.Millisecond
)

// newSession names the connection in a slot. No two connections get the same name.
func newSession(generation uint64, slot uint32) locktable.Session {
	return locktable.Session(generation<<24 | uint64(slot) + 1)
}

func slotOf(s locktable.Session) uint32 { return uint32(s&(1<<24-1)) - 1 }

// connOf returns the connection of a session, nil if it has ended.
func (n *Node) connOf(s locktable.Session) *conn {
	c := n.sessions[slotOf(s)].Load()
	if c == nil || c.session != s {
		return nil
	}
	return c
}

// eachConn calls f for every connection.
func (n *Node) eachConn(f func(*conn)) {
	for i := range n.sessions {
		if c := n.sessions[i].Load(); c != nil {
			f(c)
		}
	}
}

// serve reads the connection until it ends.
func (c *conn) serve() {
	p, _ := c.base.(*proxied)
	if p != nil && c.arrival == direct && !c.readProxyHeader(p) {
		c.base.Close()
		return
	}
	if c.tls != nil && !c.handshake() {
		return
	}
	c.joinByCertificate()
	c.stayFor(afterOpening)
	if c.n.cfg.Cluster != nil && c.arrival == direct && c.passToCluster() {
		return
	}
	c.reach(ofAClient)
	graceful := c.read()
	c.endLifeline()
	if graceful && c.over != "" {
		c.endRestricted()
	}
	if graceful && c.arrival != direct && c.closing.Load() {
		c.sendAway()
		c.out.drain() // its client lives, and must get the grants too
	}
	// The session leaves the lock table before anything can block.
	c.out.stop(&c.toFlush)
	if c.pending.Load() > 0 {
		for _, sh := range c.n.shards {
			sh.drop(c.session, &c.toFlush)
		}
	}
	c.toFlush.flush()
	if graceful {
		c.out.drain()
		c.reach(answered)
		if c.endTunnel(p) {
			return
		}
		c.linger()
	}
	c.base.Close()
}

// patience is how long the client may take for its part of a handshake.
func (c *conn) patience() time.Duration {
	if c.over != "" {
		return lingerFor
	}
	return c.n.cfg.HandshakeTimeout
}

// passToCluster reads the first line. If another node has dialed, it passes the
// connection to the cluster and reports true. The limits are for clients, so this also
// happens to connections over a limit; a node sends its first line at once.
func (c *conn) passToCluster() bool {
	if c.over != "" {
		c.deadline(time.Now().Add(afterOpening))
	}
	for {
		got, err := c.nc.Read(c.lines.Free())
		c.lines.Fed(got)
		first := c.lines.Rest()
		peer, known := c.n.isPeer(first)
		if peer || known || err != nil {
			c.deadline(time.Time{})
		}
		switch {
		case peer && c.n.forwarder != nil && forward.IsTunnel(first):
			c.acceptTunnel(first)
			return true
		case peer:
			c.n.cfg.Cluster.Peer(c.nc, append([]byte(nil), first...))
			return true
		case known || err != nil:
			c.early, c.earlyErr = true, err
			return false
		}
	}
}

// isPeer reports whether another node has sent the first bytes of a connection, and
// whether they are enough to tell.
func (n *Node) isPeer(first []byte) (peer, known bool) {
	if k := min(len(first), len(peerMark)); string(first[:k]) != peerMark[:k] {
		return false, true
	}
	line, _, whole := bytes.Cut(first, []byte("\n"))
	if !whole {
		return false, len(first) >= protocol.MaxLine
	}
	return n.cfg.Cluster.IsPeer(line), true
}

// tryWrite writes without blocking. If n < len(b) and err is nil, the kernel's buffer is
// full, or there are no such writes here.
//
// A TLS connection is unusable after a record was written in part. So it writes only what
// the kernel will take as a whole.
func (c *conn) tryWrite(b []byte) (n int, err error) {
	if c.tls == nil {
		return c.try.do(c.raw, b)
	}
	if len(b) > surelyTaken || !c.poll.ask(c.raw).writable {
		return 0, nil
	}
	return c.tls.Write(b)
}

// surelyTaken is how many bytes the kernel takes at once, with what TLS adds, if it takes
// any: it says so only when a third of its buffer is free, which has 16 KiB at least.
const surelyTaken = 4 << 10

// poll asks the kernel for the state of a socket. It is a part of the connection, so that
// asking allocates nothing. One goroutine at a time uses it.
type poll struct {
	f     func(fd uintptr)
	state socketState
}

// socketState is zero if it is unknown.
type socketState struct {
	inputEnded bool // the client has closed the socket or its sending half; there may be input left to read
	writable   bool // a third of the kernel's buffer is free
}

func (p *poll) ask(raw syscall.RawConn) socketState {
	if p.f == nil {
		p.f = func(fd uintptr) { p.state = stateOf(fd) }
	}
	if raw == nil || raw.Control(p.f) != nil {
		return socketState{}
	}
	return p.state
}

// maxRecord is how many bytes a record of TLS has at most. A client can only read a whole
// record, so the answers in it count as written when the kernel has all of it.
const maxRecord = 16 << 10

// write blocks until some of b is written, or a record of it, for WriteTimeout at most.
func (c *conn) write(b []byte) (n int, err error) {
	if c.tls != nil {
		b = b[:min(len(b), maxRecord)]
	}
	c.nc.SetWriteDeadline(time.Now().Add(c.n.cfg.WriteTimeout))
	defer c.nc.SetWriteDeadline(time.Time{}) // it would end a later tryWrite
	return c.nc.Write(b)
}

// tlsHandshake is the first byte that a client sends over TLS.
const tlsHandshake = 0x16

// peerMark is the beginning of the first line that another node sends.
const peerMark = "N "

// read handles lines until the connection ends. It reports whether answers can still
// reach the client.
func (c *conn) read() (graceful bool) {
	// After a short read the next one mostly finds nothing. It can't be skipped: the end of
	// the input may have come with the data, and a half-closed connection would hang.
	for {
		got, err := 0, c.earlyErr
		if !c.early {
			c.setWakeUp()
			got, err = c.nc.Read(c.lines.Free())
			c.lines.Fed(got)
		}
		goOn := true
		if got > 0 || c.early {
			c.early = false
			c.n.waitForLoop()
			c.held = false
			now := c.n.now()
			c.lastRead.Store(int64(now))
			goOn = c.handleLines(now)
		}
		inputEnded := err != nil && errors.Is(err, io.EOF)
		c.inputEnded = inputEnded
		timedOut := err != nil && errors.Is(err, os.ErrDeadlineExceeded)
		pauseEnds := timedOut && !c.closing.Load() && c.pause.until != 0
		if goOn && (pauseEnds || inputEnded && len(c.pause.postponed) > 0) {
			goOn = c.endPause()
		}
		looksForPlace := timedOut && !c.closing.Load() && !pauseEnds && c.awaitsPlace()
		if goOn && looksForPlace {
			goOn = c.lookForPlace()
		}
		// This comes before the next read, which may find that the client has closed its
		// sending half: the kernel has the grants then.
		c.toFlush.flush()
		if !goOn {
			if c.n.sync {
				c.out.drain() // the end of the session would undo grants that wait for other nodes
			}
			return true
		}
		if c.toPace.Load() > 0 {
			c.pace()
		}
		if err != nil && !pauseEnds && !looksForPlace {
			return inputEnded || timedOut // the client has closed its sending half, or the node closes it
		}
	}
}

// setWakeUp makes the next read end when the pause or the restriction does.
func (c *conn) setWakeUp() {
	at := c.pause.until
	if at == 0 && c.over != "" {
		at = c.restriction.wakeUpAt(c.n.now())
	}
	if at == c.wakeAt {
		return
	}
	c.wakeAt = at
	var deadline time.Time
	if at != 0 {
		deadline = c.n.origin.Add(time.Duration(at))
	}
	c.nc.SetReadDeadline(deadline)
	c.shutAgain()
}

// handleLines handles every whole line that was read. It reports false if the connection
// must be closed.
func (c *conn) handleLines(now locktable.Time) bool {
	defer c.endTurn()
	for handled := 0; ; handled++ {
		line, ok, err := c.lines.Next()
		if err != nil {
			c.refuse(0, nil, protocol.CodeBadRequest, "a line has at most 1024 bytes")
			return false
		}
		if rest := c.lines.Rest(); !ok && len(rest) > 0 && rest[0] == tlsHandshake {
			// The line may never end, and another node that dials needs an answer to know
			// that this one runs.
			c.refuse(0, nil, protocol.CodeBadRequest, "this node does not speak TLS")
			return false
		}
		if !ok {
			return true
		}
		if handled%turnLines == 0 {
			now = c.nextTurn(now, handled == 0)
		}
		var goOn bool
		if c.pause.until == 0 {
			goOn = c.handle(now, line)
		} else {
			now, goOn = c.handlePaused(now, line)
		}
		if !goOn {
			return false
		}
	}
}

// refuse answers the line that is being handled with an error.
func (c *conn) refuse(op protocol.Op, key []byte, code protocol.Code, text string) {
	c.n.refused[code].Add(1)
	c.audit(op, key, code)
	c.out.close(protocol.AppendError(c.out.open(0), op, key, code, text), &c.toFlush)
}

// deadline sets one for the exchange before the first line.
func (c *conn) deadline(d time.Time) {
	c.nc.SetDeadline(d)
	c.shutAgain()
}

// shutAgain follows each new deadline, which may have undone a shut.
func (c *conn) shutAgain() {
	if c.closing.Load() || c.n.stopping.Load() {
		c.shut()
	}
}

// shut has the reader close the connection after all answers are written.
func (c *conn) shut() {
	c.closing.Store(true)
	c.nc.SetReadDeadline(time.Unix(1, 0))
}

// linger closes the sending half and reads on for a moment. Closing a connection with
// unread input would reset it, and the client could lose answers that it has not read yet.
func (c *conn) linger() {
	c.nc.SetWriteDeadline(time.Now().Add(lingerFor))
	if closeWrite(c.nc) != nil {
		return
	}
	c.base.SetReadDeadline(time.Now().Add(c.n.lingerTime()))
	if !c.evicted.Load() {
		io.CopyN(io.Discard, c.base, 1<<20)
	}
}

// cut resets the connection.
func (c *conn) cut() {
	if tcp, ok := c.base.(interface{ SetLinger(int) error }); ok {
		tcp.SetLinger(0)
	}
	c.base.Close()
}

// debug logs an event of the connection.
func (c *conn) debug(event string) {
	if !c.n.cfg.Log.Enabled(context.Background(), slog.LevelDebug) {
		return
	}
	name := ""
	if p := c.name.Load(); p != nil {
		name = *p
	}
	c.n.cfg.Log.Debug(event, slog.String("remote", transport.Remote(c.nc)), slog.String("client", name))
}

// cutOff cuts the connection because of a problem.
func (c *conn) cutOff(reason string) {
	c.n.resets.Add(1)
	c.n.cfg.Log.Debug("connection cut off", slog.String("reason", reason), slog.String("remote", transport.Remote(c.nc)))
	c.cut()
}
