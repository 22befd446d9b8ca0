// Package relay gives TCP connections on loopback the round trip of a real link.
//
// A relay delays only the answers, by the whole amount. No client or server can tell that from
// half the amount in each direction, and it takes one timer instead of two.
package relay

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stile-lock/stile/conformance/relay"
)

// Relay forwards connections to one address.
type Relay struct {
	*relay.Relay
	Requests atomic.Int64 // bytes from the clients
	Silent   atomic.Bool  // nothing of the clients reaches the target, not even their end

	delay time.Duration
}

// Start starts a relay, which ends with ctx. It passes the errors of its own to fail.
func Start(ctx context.Context, target string, delay time.Duration, fail func(error)) (*Relay, error) {
	r := &Relay{delay: delay}
	report := func(err error) {
		if ctx.Err() == nil {
			fail(err)
		}
	}
	var err error
	r.Relay, err = relay.Start(relay.Config{Targets: []string{target}, Carry: r.carry, Fail: report})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, r.Close)
	return r, nil
}

type conn interface {
	io.ReadWriter
	syscall.Conn
}

// carry serves a client until the server ends the connection. If either side fails, the other
// sees the end of its connection.
func (r *Relay) carry(client, server *net.TCPConn) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	front, frontErr := direct(client)
	back, backErr := direct(server)
	if err := errors.Join(frontErr, backErr); err != nil {
		return err
	}
	t, err := newTimer()
	if err != nil {
		return err
	}
	go func() {
		eachRead(front, func(data []byte) bool {
			if r.Silent.Load() {
				return true
			}
			r.Requests.Add(int64(len(data)))
			_, err := back.Write(data)
			return err == nil
		})
		if !r.Silent.Load() {
			_ = server.CloseWrite()
		}
	}()
	return errors.Join(copyLate(ctx, front, back, r.delay, t.sleep), t.close())
}

// eachRead calls use with what each read returns, until src ends or use returns false.
func eachRead(src io.Reader, use func([]byte) bool) {
	buffer := make([]byte, 32<<10)
	for {
		if n, err := src.Read(buffer); (n > 0 && !use(buffer[:n])) || err != nil {
			return
		}
	}
}

// copyLate writes each piece of src to dst a delay after its arrival. It goes on reading while it
// sleeps, so that no piece waits for the delay of another. The error is that of sleep.
func copyLate(ctx context.Context, dst io.Writer, src io.Reader, delay time.Duration, sleep func(time.Duration) error) error {
	type piece struct {
		data []byte
		due  time.Time
	}
	pieces := make(chan piece, 1024)
	go func() {
		defer close(pieces)
		eachRead(src, func(data []byte) bool {
			select {
			case pieces <- piece{bytes.Clone(data), time.Now().Add(delay)}:
				return true
			case <-ctx.Done():
				return false
			}
		})
	}()
	for p := range pieces {
		if left := time.Until(p.due); left > 0 {
			if err := sleep(left); err != nil {
				return err
			}
		}
		if _, err := dst.Write(p.data); err != nil {
			break
		}
	}
	return nil
}

// RoundTrip returns the median time that an echo server takes to return a line.
func RoundTrip(echo string) (time.Duration, error) {
	c, err := net.Dial("tcp", echo)
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }()
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return 0, err
	}
	line, times := []byte("round trip\n"), make([]time.Duration, 101)
	for i := range times {
		start := time.Now()
		if _, err := c.Write(line); err != nil {
			return 0, err
		}
		if _, err := io.ReadFull(c, line); err != nil {
			return 0, err
		}
		times[i] = time.Since(start)
	}
	slices.Sort(times)
	return times[len(times)/2], nil
}
