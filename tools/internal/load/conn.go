package load

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// Conn is a connection to a server that answers in lines.
type Conn struct {
	net.Conn
	Out   []byte // requests that Flush will send
	lines protocol.Lines
}

// dial is replaced by tests that run on virtual time.
var dial = (&net.Dialer{Timeout: 5 * time.Second}).DialContext

// Dial opens a connection, which is closed when ctx ends.
func Dial(ctx context.Context, addr string) (*Conn, error) {
	nc, err := dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { nc.Close() })
	return &Conn{Conn: nc}, nil
}

// Flush sends c.Out.
func (c *Conn) Flush() error {
	if len(c.Out) == 0 {
		return nil
	}
	_, err := c.Write(c.Out)
	c.Out = c.Out[:0]
	return err
}

func (c *Conn) receive() error {
	n, err := c.Read(c.lines.Free())
	c.lines.Fed(n)
	return err
}

// line flushes, and waits for the next line.
func (c *Conn) line() ([]byte, error) {
	if err := c.Flush(); err != nil {
		return nil, err
	}
	for {
		if line, ok, err := c.lines.Next(); ok || err != nil {
			return line, err
		}
		c.SetReadDeadline(time.Now().Add(30 * time.Second))
		if err := c.receive(); err != nil {
			return nil, err
		}
	}
}

// Answer flushes, and waits up to 30 s for the next answer of a Stile node. The answer is
// valid until the next call.
func (c *Conn) Answer() (a protocol.Answer, err error) {
	line, err := c.line()
	if err != nil {
		return a, err
	}
	if err := parseAnswer(line, &a); err != nil {
		return a, fmt.Errorf("the answer %.200q: %w", line, err)
	}
	return a, nil
}
