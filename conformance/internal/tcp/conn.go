package tcp

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// conn is one end of a connection in memory. It ends as a socket of Linux does: a close
// with unread input is a reset, and so is the answer to a write after the peer's close.
type conn struct {
	changed       *sync.Cond // of both ends; its mutex guards their fields
	peer          *conn
	local, remote net.Addr

	in                          bytes.Buffer // what the peer wrote, and this end has not read
	readBuffer, writeBuffer     int
	readDeadline, writeDeadline time.Time
	abort                       bool // Close resets
	closed, closedWrite         bool
	reset                       bool // by the peer
}

func pair(addr net.Addr) (client, server *conn) {
	changed, from := sync.NewCond(new(sync.Mutex)), &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	client = &conn{changed: changed, local: from, remote: addr, readBuffer: 128 << 10, writeBuffer: 4 << 20}
	server = &conn{changed: changed, local: addr, remote: from, readBuffer: 128 << 10, writeBuffer: 4 << 20}
	client.peer, server.peer = server, client
	return client, server
}

// change calls f under the mutex, and wakes the calls that wait.
func (c *conn) change(f func()) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	f()
	c.changed.Broadcast()
}

// await waits until ready, the deadline or Close. The caller holds the mutex.
func (c *conn) await(deadline *time.Time, ready func() bool) error {
	for {
		switch {
		case c.closed:
			return net.ErrClosed
		case !deadline.IsZero() && time.Until(*deadline) <= 0:
			return os.ErrDeadlineExceeded
		case ready():
			return nil
		case deadline.IsZero():
			c.changed.Wait()
		default:
			timer := time.AfterFunc(time.Until(*deadline), func() { c.change(func() {}) })
			c.changed.Wait()
			timer.Stop()
		}
	}
}

func (c *conn) Read(b []byte) (n int, err error) {
	ready := func() bool { return c.in.Len() > 0 || c.peer.closedWrite || c.reset }
	c.change(func() { err = c.await(&c.readDeadline, ready) })
	if err != nil {
		return 0, err
	}
	time.Sleep(latency)
	c.change(func() {
		switch {
		case c.closed:
			err = net.ErrClosed
		case c.in.Len() > 0:
			n, err = c.in.Read(b)
		case c.peer.closedWrite:
			err = io.EOF
		default:
			err = os.NewSyscallError("read", syscall.ECONNRESET)
		}
	})
	return n, err
}

func (c *conn) Write(b []byte) (n int, err error) {
	room := func() int { return c.writeBuffer + c.peer.readBuffer - c.peer.in.Len() }
	ready := func() bool { return room() > 0 || c.reset || c.closedWrite }
	for n < len(b) && err == nil {
		c.change(func() {
			switch err = c.await(&c.writeDeadline, ready); {
			case err != nil:
			case c.reset || c.closedWrite:
				err = os.NewSyscallError("write", syscall.EPIPE)
			case c.peer.closed:
				n, c.reset = len(b), true
			default:
				part := b[n:min(len(b), n+room())]
				c.peer.in.Write(part)
				n += len(part)
			}
		})
	}
	return n, err
}

func (c *conn) Close() (err error) {
	c.change(func() {
		switch {
		case c.closed:
			err = net.ErrClosed
		case c.abort || c.in.Len() > 0:
			c.peer.reset = true
		default:
			c.closedWrite = true
		}
		c.closed = true
	})
	return err
}

func (c *conn) set(f func()) error {
	c.change(f)
	return nil
}

func (c *conn) CloseWrite() error {
	return c.set(func() { c.closedWrite = c.closedWrite || !c.closed })
}

func (c *conn) SetDeadline(t time.Time) error {
	return c.set(func() { c.readDeadline, c.writeDeadline = t, t })
}

func (c *conn) SetReadDeadline(t time.Time) error  { return c.set(func() { c.readDeadline = t }) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.set(func() { c.writeDeadline = t }) }
func (c *conn) SetLinger(seconds int) error        { return c.set(func() { c.abort = seconds == 0 }) }
func (c *conn) SetReadBuffer(bytes int) error      { return c.set(func() { c.readBuffer = bytes }) }
func (c *conn) SetWriteBuffer(bytes int) error     { return c.set(func() { c.writeBuffer = bytes }) }
func (c *conn) LocalAddr() net.Addr                { return c.local }
func (c *conn) RemoteAddr() net.Addr               { return c.remote }
