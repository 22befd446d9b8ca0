package driver

import (
	"context"
	"errors"
	"io"
	"net"
	"runtime"

	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/client/internal/transport"
	"github.com/stile-lock/stile/protocol"
)

const (
	// maxOwnWrite is how many requests may be unanswered when a caller writes itself. A caller must not block in a
	// write, and so few always fit into the buffer of a TCP socket.
	maxOwnWrite = 16
	// maxSpare is the largest buffer that is kept after a write.
	maxSpare = 64 << 10
)

// socket is the driver's side of one machine.Conn. It has a goroutine that reads, and one that writes.
//
// There is one writer at a time: that goroutine, or a caller that finds it idle. So a lone caller needs no second
// goroutine for its request, and the requests of many callers go out together.
type socket struct {
	d      *Driver
	conn   *machine.Conn
	ctx    context.Context // ends with the reset
	cancel context.CancelFunc
	nc     net.Conn // nil until the dial has succeeded
	isTCP  bool     // also under TLS

	lines protocol.Lines // belongs to whoever reads
	loan  loan

	hasWriter  bool
	wakeWriter chan struct{} // makes the goroutine the writer
	spare      []byte
	isClosing  bool
}

func (d *Driver) socketOf(n *machine.Conn) *socket {
	if n.Socket == nil {
		s := &socket{d: d, conn: n, wakeWriter: make(chan struct{}, 1)}
		s.ctx, s.cancel = context.WithCancel(context.Background())
		n.Socket = s
	}
	return n.Socket.(*socket)
}

func (s *socket) prepare() {
	d := s.d
	d.spawn(func() {
		plan, err := d.settings.Planner.Plan(s.ctx, s.conn.Address(), s.conn.IsListed())
		d.Lock()
		defer d.unlockApart()
		if err != nil {
			s.conn.Closed(err)
			return
		}
		s.conn.Prepared(plan)
	})
}

func (s *socket) dial() {
	s.d.spawn(func() {
		ctx, cancel := context.WithCancel(s.ctx)
		defer cancel()
		nc, err := transport.Dial(ctx, s.d.settings.Dial, s.conn.Plan(), s.conn.Target())
		switch {
		case err != nil:
			s.fail(err)
		case s.opened(nc):
			s.readAll()
		default:
			transport.Reset(nc)
		}
	})
}

func (s *socket) fail(err error) {
	s.d.Lock()
	defer s.d.unlockApart()
	s.conn.Closed(err)
}

// opened reports whether the connection is still wanted.
func (s *socket) opened(nc net.Conn) bool {
	peer := ""
	if nc.RemoteAddr() != nil {
		peer = nc.RemoteAddr().String()
	}
	s.d.Lock()
	defer s.d.unlockApart()
	if !s.conn.Opened(peer, transport.IsSecure(nc)) {
		return false
	}
	s.nc = nc
	_, s.isTCP = transport.Carrier(nc).(*net.TCPConn)
	s.d.spawn(s.writeAll)
	return true
}

// reset also ends a dial, a read or a write that blocks.
func (s *socket) reset() {
	s.cancel()
	switch {
	case s.isTCP:
		transport.Reset(s.nc)
		s.loan.recall()
	case s.nc != nil:
		s.d.spawn(func() { transport.Reset(s.nc) }) // the methods of a user's connection may block
	}
}

func (s *socket) readAll() {
	for {
		err := s.read()
		isLent := s.loan.offer(s)
		s.d.unlock().wake()
		if err != nil || s.ctx.Err() != nil {
			return
		}
		if isLent {
			s.awaitLoan()
		}
	}
}

// read reads once, and gives the bytes to the machine. It returns within that step, whose effects are done.
func (s *socket) read() error {
	d := s.d
	count, err := s.nc.Read(s.lines.Free())
	s.lines.Fed(count)
	d.Lock()
	if count > 0 {
		s.conn.Received(&s.lines)
	}
	switch {
	case err == nil || s.loan.hasExpired(err):
	case errors.Is(err, io.EOF):
		s.conn.Closed(errors.New("closed by the server"))
	default:
		s.conn.Closed(err)
	}
	d.settleApart()
	d.hasManyCallers = d.due.finished > 1
	return err
}

// takeOwnWrite makes the caller the writer, if it can be.
func (s *socket) takeOwnWrite() bool {
	if s.hasWriter || !s.isTCP || s.conn.Pending() > maxOwnWrite {
		return false
	}
	s.hasWriter = true
	return true
}

// findWriter wakes the goroutine, unless there is a writer. No caller will read the answers, so it ends a loan.
func (s *socket) findWriter() {
	s.loan.recall()
	if s.hasWriter {
		return
	}
	s.hasWriter = true
	s.wakeWriter <- struct{}{}
}

func (s *socket) halfClose() {
	s.isClosing = true
	s.findWriter()
}

// writeFor ends the step of a caller that has become the writer. No hook holds up the write.
func (s *socket) writeFor(w *waiter) {
	before := s.write()
	s.hasWriter = false
	if s.conn.Unwritten() > 0 || s.isClosing {
		s.findWriter()
	}
	s.d.settle(false)
	reads := !w.isFinished && s.loan.take(before.isEmpty() && s.d.due.isEmpty())
	after := s.d.unlock()
	before.run()
	after.run()
	if reads {
		s.readFor(w)
	}
}

// write writes all output. It ends the step before that, and begins a new one. The result is what the first step has left.
func (s *socket) write() afterwards {
	out := s.conn.TakeOutput(s.spare)
	due := s.d.unlock()
	_, err := s.nc.Write(out)
	s.d.Lock()
	s.spare = out
	if cap(out) > maxSpare {
		s.spare = nil
	}
	if err != nil {
		s.conn.Closed(err)
	} else {
		s.conn.Written()
	}
	return due
}

func (s *socket) writeAll() {
	for {
		select {
		case <-s.wakeWriter:
		case <-s.ctx.Done():
			return
		}
		s.d.Lock()
		for s.conn.Unwritten() > 0 {
			s.awaitOtherCallers()
			s.write() // nothing is left, because the step had no input
			s.d.unlockApart()
			s.d.Lock()
		}
		isClosing := s.isClosing
		s.hasWriter = isClosing
		s.d.unlockApart()
		if isClosing {
			s.endOutput()
			return
		}
	}
}

// awaitOtherCallers lets the callers that can run add their requests to the next write.
func (s *socket) awaitOtherCallers() {
	for had := 0; s.d.hasManyCallers && s.conn.Unwritten() > had; {
		had = s.conn.Unwritten()
		s.d.mu.Unlock()
		runtime.Gosched()
		s.d.mu.Lock()
	}
}

func (s *socket) endOutput() {
	nc, canHalfClose := s.nc.(interface{ CloseWrite() error })
	if canHalfClose && nc.CloseWrite() == nil {
		return
	}
	s.fail(machine.ErrClosed)
}
