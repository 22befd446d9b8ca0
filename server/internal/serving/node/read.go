package node

import (
	"errors"
	"io"
	"os"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/connlimit"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// tlsHandshake is the first byte that a client sends over TLS.
const tlsHandshake = 0x16

// halfClosedFor is how long the end of the input waits for the disk and the standbys. A client that closes its sending
// half after its request, as nc and socat do, then gets the grant of a free key as in async mode, also while a standby
// stalls.
const halfClosedFor = 2 * time.Second

// input is what a connection has received. Only its reader uses it.
type input struct {
	lines    protocol.Lines
	deadline locktable.Time // of reads; 0: none
	ended    bool           // the client has closed its sending half

	// passToCluster has read the first bytes, with this error. They are not handled yet.
	peeked  bool
	peekErr error
}

// reading says how a connection goes on after a read.
type reading uint8

const (
	readOn    reading = iota
	mustClose         // a line was refused with the end of the connection
	inputOver         // the client has closed its sending half, or the node closes the connection
	readFailed
)

func readOnIf(goOn bool) reading {
	if goOn {
		return readOn
	}
	return mustClose
}

// read handles lines until the connection ends. It reports whether answers can still reach the client.
func (c *conn) read() (graceful bool) {
	// After a short read the next one mostly finds nothing. It can't be skipped: the end of
	// the input may have come with the data, and a half-closed connection would hang.
	for {
		next := c.readOnce()
		c.writeReleases()
		// This comes before the next read, which may find that the client has closed its
		// sending half: the kernel has the grants then.
		c.toFlush.flush()
		if next == mustClose {
			if c.n.durability.AnswersWait() {
				c.out.drain() // the end of the session would undo grants that wait for other nodes
			}
			return true
		}
		if c.in.ended && c.n.durability == contract.Disk {
			c.out.drainWithin(halfClosedFor)
		}
		if c.limits.HasRefusals() {
			c.limits.ChargeRefusals(c.n.now())
		}
		if next != readOn {
			return next == inputOver
		}
	}
}

// readOnce waits for input, and handles it.
func (c *conn) readOnce() reading {
	isNew, err := c.fill()
	c.in.ended = err != nil && errors.Is(err, io.EOF)
	if isNew && !c.handleInput() {
		return mustClose
	}
	switch {
	case err == nil:
		return readOn
	case c.in.ended:
		if c.limits.HasPostponed() && !c.endPause() {
			return mustClose
		}
		return inputOver
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return readFailed
	case c.closing.Load():
		return inputOver
	}
	return c.wakeUp()
}

// fill reads into the buffer, and reports whether that has input which was not looked at.
func (c *conn) fill() (isNew bool, err error) {
	in := &c.in
	if in.peeked {
		in.peeked = false
		return true, in.peekErr
	}
	c.setWakeUp()
	got, err := c.nc.Read(in.lines.Free())
	in.lines.Fed(got)
	return got > 0, err
}

// handleInput handles every whole line that was read. It reports false if the connection must be closed.
func (c *conn) handleInput() bool {
	c.n.waitForLoop()
	c.delayed = false
	now := c.n.now()
	c.lastRead.Store(int64(now))
	defer c.turn.end()
	for handled := 0; ; handled++ {
		line, ok, err := c.in.lines.Next()
		if err != nil {
			c.refuse(0, nil, protocol.CodeBadRequest, "a line has at most 1024 bytes")
			return false
		}
		if !ok {
			return !c.refuseTLS()
		}
		if handled%connlimit.TurnLines == 0 {
			now = c.nextTurn(now, handled == 0)
		}
		var goOn bool
		if c.limits.State() == connlimit.Placed {
			goOn = c.handle(now, line)
		} else {
			now, goOn = c.handleLimited(now, line)
		}
		if !goOn {
			return false
		}
	}
}

// refuseTLS refuses an unfinished line that begins like a TLS handshake, and reports that. The line may never end, and
// another node that dials needs an answer to know that this one runs.
func (c *conn) refuseTLS() bool {
	rest := c.in.lines.Rest()
	isTLS := len(rest) > 0 && rest[0] == tlsHandshake
	if isTLS {
		c.refuse(0, nil, protocol.CodeBadRequest, "this node does not speak TLS")
	}
	return isTLS
}
