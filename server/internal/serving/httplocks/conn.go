package httplocks

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/stile-lock/stile/protocol"
)

const (
	// A connection that owes an answer is pinged after pingAfter without a byte, and given up after
	// resetAfter more (SPEC.md 13.3).
	pingAfter  = time.Second
	resetAfter = 2 * time.Second
	// answerWithin is how long after its wait an answer may come. A node holds a request for 3 s at most.
	answerWithin = 4 * time.Second
)

var (
	ping = protocol.AppendRequest(nil, &protocol.Request{Op: protocol.OpPing, Key: []byte("http")})

	errOutOfStep = errors.New("an answer fits no request")
)

// caller is what a connection says in its hello and in its announcement.
type caller struct {
	name, secret string
	ip           netip.Addr
}

// conn is a connection to the active node, with one request at a time.
type conn struct {
	net.Conn
	in     protocol.Lines
	addr   string // "" for this node
	caller caller
	usedAt time.Time // zero unless it is idle
	pinged time.Time // when the unanswered ping was sent; zero without one

	// announcement is the word of a ping that goes with the next request, so that it costs no round trip. It is
	// nil again when that ping is answered.
	announcement []byte
}

// answer is what became of a request. Its Op is 0 if no answer came.
type answer struct {
	protocol.Answer
	line []byte
	sent time.Time // zero if the request was not written
	from time.Time // the lease in the answer has not begun before this (SPEC.md 13.11)

	repeated bool // an earlier copy of the request may have had an effect
}

// abort closes the connection so that no request in it is delivered later (SPEC.md 11.3).
func (c *conn) abort() {
	nc := socketOf(c.Conn)
	if tcp, ok := nc.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = nc.Close()
}

// inStep reports whether nothing more is to come, so that the connection can take another request.
func (c *conn) inStep() bool {
	return c.pinged.IsZero() && c.announcement == nil && c.in.Pending() == 0
}

// exchange sends a request and waits for its answer. After an error the connection is of no more use.
func (c *conn) exchange(ctx context.Context, r *protocol.Request) (answer, error) {
	if ctx.Err() != nil {
		return answer{}, ctx.Err()
	}
	now := time.Now()
	stop := context.AfterFunc(ctx, c.abort)
	var text []byte
	if c.announcement != nil {
		text = protocol.AppendPing(text, c.announcement)
	}
	err := c.write(protocol.AppendRequest(text, r))
	if err != nil {
		stop()
		return answer{}, err
	}
	a := answer{sent: now, from: now}
	err = c.await(r, &a)
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		a.Answer = protocol.Answer{}
	}
	return a, err
}

func (c *conn) write(text []byte) error {
	_ = c.SetWriteDeadline(time.Now().Add(pingAfter + resetAfter)) // if this fails, so does Write
	_, err := c.Write(text)
	return err
}

func (c *conn) await(r *protocol.Request, a *answer) error {
	limit := a.sent.Add(max(r.Wait, 0) + answerWithin)
	for {
		text, whole, err := c.in.Next()
		if err == nil && whole {
			a.line = bytes.Clone(text)
			err = protocol.ParseAnswer(a.line, &a.Answer)
		} else if err == nil {
			err = c.read(limit)
		}
		switch {
		case err != nil:
			return err
		case !whole:
		case a.For == protocol.OpPing && c.announcement != nil: // pings are answered in order
			c.announcement = nil
		case a.For == protocol.OpPing && !c.pinged.IsZero():
			a.from, c.pinged = c.pinged, time.Time{}
		case answers(&a.Answer, r):
			return nil
		default:
			return errOutOfStep
		}
	}
}

// answers reports whether a is the answer to r, or the node's refusal of the whole connection (SPEC.md 13.13).
func answers(a *protocol.Answer, r *protocol.Request) bool {
	if a.For == 0 {
		return a.Code == protocol.CodeLimit
	}
	return a.For == r.Op && (r.Op == protocol.OpHello || bytes.Equal(a.Key, r.Key))
}

// read waits for more bytes, or sends a ping if none come for a while.
func (c *conn) read(limit time.Time) error {
	patience := pingAfter
	if !c.pinged.IsZero() {
		patience = resetAfter
	}
	_ = c.SetReadDeadline(time.Now().Add(min(patience, time.Until(limit)))) // if this fails, so does Read
	n, err := c.Read(c.in.Free())
	c.in.Fed(n)
	now := time.Now()
	switch {
	case n > 0:
		return nil
	case errors.Is(err, os.ErrDeadlineExceeded) && c.pinged.IsZero() && now.Before(limit):
		c.pinged = now
		return c.write(ping)
	}
	return err
}
