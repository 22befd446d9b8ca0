package transport

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"
)

// in is a connection that a peer has dialed.
type in struct {
	nc net.Conn
	r  *bufio.Reader

	life context.Context
	cut  context.CancelCauseFunc
	done chan struct{} // closed after its last event

	// After the handshake.
	from  dialer
	basis basis
}

// readSize is the size of the read buffer: one read can return many small frames.
const readSize = 16 << 10

// Accept takes a connection whose first bytes are "N ", with the bytes that were read
// from it already. It went through Tune before.
func (m *Mesh) Accept(nc net.Conn, already []byte) {
	c := &in{nc: nc, done: make(chan struct{})}
	c.r = bufio.NewReaderSize(io.MultiReader(bytes.NewReader(bytes.Clone(already)), nc), readSize)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		nc.Close()
		return
	}
	if len(m.handshakes) == maxHandshakes {
		m.handshakes[0].cut(errors.New("too many unfinished handshakes"))
		m.handshakes = slices.Delete(m.handshakes, 0, 1)
	}
	c.life, c.cut = context.WithCancelCause(m.life)
	m.handshakes = append(m.handshakes, c)
	m.all.Go(func() { m.runIn(c) })
}

// CutIn resets the connection from a peer.
func (m *Mesh) CutIn(peer uint8) {
	m.mu.Lock()
	c := m.ins[peer]
	m.mu.Unlock()
	if c != nil {
		c.cut(ErrCut)
	}
}

// runIn runs a connection from the handshake to its end.
func (m *Mesh) runIn(c *in) {
	defer close(c.done)
	defer c.nc.Close()
	defer c.cut(nil)
	stop := context.AfterFunc(c.life, func() { m.hangUp(c.nc) })
	defer stop()

	c.nc.SetDeadline(time.Now().Add(m.cfg.HandshakeTimeout))
	err := m.acceptHandshake(c)
	m.mu.Lock()
	if i := slices.Index(m.handshakes, c); i >= 0 {
		m.handshakes = slices.Delete(m.handshakes, i, i+1)
	}
	m.mu.Unlock()
	if err != nil {
		m.cfg.Log.Debug("peer handshake failed", slog.String("remote", Remote(c.nc)), slog.Any("error", whyEnded(c.life, err)))
		return
	}
	c.nc.SetDeadline(time.Time{})
	if !m.replace(c) {
		return
	}
	id, gen := c.from.id, m.gen.Add(1)
	m.emit(Event{Kind: InUp, Peer: id, Gen: gen, Hello: c.from.hello})
	var writer sync.WaitGroup
	writer.Go(func() { c.cut(m.sendData(c)) })
	err = m.readFrames(c.life, c.r, Event{Kind: Message, Peer: id, Gen: gen})
	c.cut(err)
	writer.Wait() // or two connections could each get a part of the peer's frames
	m.mu.Lock()
	delete(m.ins, id)
	m.mu.Unlock()
	m.emit(Event{Kind: InLost, Peer: id, Gen: gen, Ended: processEnded(err), Err: context.Cause(c.life)})
}

// replace makes c the connection from its peer, after the last event of the one before.
// It reports false if that one is newer: a node that was paused finds several
// connections waiting, and may accept them in any order.
func (m *Mesh) replace(c *in) bool {
	for {
		m.mu.Lock()
		old := m.ins[c.from.id]
		if old == nil {
			m.ins[c.from.id] = c
		}
		m.mu.Unlock()
		switch {
		case old == nil:
			return true
		case old.from.incarnation == c.from.incarnation && old.from.dial > c.from.dial:
			return false
		}
		old.cut(errReplaced)
		<-old.done
	}
}
