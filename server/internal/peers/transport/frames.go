package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"
)

// MaxFrame is the longest frame. A peer that announces a longer one is disconnected.
const MaxFrame = 1 << 20

// sendData writes the frames from Config.Next, one after the other.
func (m *Mesh) sendData(c *in) error {
	if tcp, ok := below(c.nc).(*net.TCPConn); ok {
		tcp.SetWriteBuffer(maxUnderWay)
	}
	var buf []byte
	for {
		frame, ok := m.cfg.Next(c.from.id, append(buf[:0], 0, 0, 0, 0))
		buf = frame
		if !ok {
			select {
			case <-m.kicked[c.from.id]:
			case <-c.life.Done():
				return context.Cause(c.life)
			}
			continue
		}
		if len(frame)-4 > MaxFrame {
			return fmt.Errorf("a frame of %d bytes is too long to send", len(frame)-4)
		}
		binary.LittleEndian.PutUint32(frame, uint32(len(frame)-4))
		c.nc.SetWriteDeadline(time.Now().Add(m.writeTimeout))
		if _, err := c.nc.Write(frame); err != nil {
			return fmt.Errorf("sending data failed: %w", err)
		}
	}
}

// Kick says that Config.Next may have a frame for the peer.
func (m *Mesh) Kick(peer uint8) {
	select {
	case m.kicked[peer] <- struct{}{}:
	default:
	}
}

// readFrames emits an event e for each frame until the connection ends.
func (m *Mesh) readFrames(life context.Context, r io.Reader, e Event) error {
	var buf []byte
	for {
		var head [4]byte
		if _, err := io.ReadFull(r, head[:]); err != nil {
			if errors.Is(err, io.EOF) {
				return errEnded
			}
			return err
		}
		n := binary.LittleEndian.Uint32(head[:])
		if n == noticeLength && e.Kind == Message {
			m.takeNotice(e.Peer)
			continue
		}
		if n > MaxFrame {
			return fmt.Errorf("the peer announces a frame of %d bytes, the limit is %d", n, MaxFrame)
		}
		buf = slices.Grow(buf[:0], int(n))[:n]
		if _, err := io.ReadFull(r, buf); err != nil {
			return fmt.Errorf("within a frame: %w", err)
		}
		if life.Err() != nil {
			return context.Cause(life)
		}
		e.Payload = buf
		m.emit(e)
	}
}

func (m *Mesh) emit(e Event) {
	if m.life.Err() == nil {
		m.event(e)
	}
}

// errEnded is the orderly end of a connection. A running node never closes one like
// that, but the kernel does when the node's process has ended.
var errEnded = errors.New("closed by the peer: its process has ended")

// processEnded reports whether a connection ended like that, within a frame or not.
func processEnded(err error) bool {
	return errors.Is(err, errEnded) || errors.Is(err, io.ErrUnexpectedEOF)
}
