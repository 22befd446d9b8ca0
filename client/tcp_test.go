package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// Only on a real socket does a caller write its own request and read its own answer, so these tests run on real time.

// tcpServer grants and confirms everything but the key "busy", for which it has no answer.
type tcpServer struct {
	listener net.Listener
	pings    atomic.Int64

	mu         sync.Mutex
	conns      []net.Conn
	redirectTo string
}

func newTCPServer(t *testing.T) *tcpServer {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	s := &tcpServer{listener: listener}
	t.Cleanup(s.stop)
	go func() {
		for {
			nc, err := listener.Accept()
			if err != nil {
				return
			}
			s.mu.Lock()
			s.conns = append(s.conns, nc)
			s.mu.Unlock()
			go s.serve(nc)
		}
	}()
	return s
}

func (s *tcpServer) addr() string { return s.listener.Addr().String() }

func (s *tcpServer) serve(nc net.Conn) {
	defer func() { _ = nc.Close() }()
	var lines protocol.Lines
	for {
		count, err := nc.Read(lines.Free())
		if err != nil {
			return
		}
		lines.Fed(count)
		for line, found, _ := lines.Next(); found; line, found, _ = lines.Next() {
			_, _ = nc.Write(s.answer(line))
		}
	}
}

func (s *tcpServer) answer(line []byte) []byte {
	var r protocol.Request
	protocol.ParseRequest(line, &r)
	if r.Op == opP {
		s.pings.Add(1)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case r.Op == opH:
		return protocol.AppendWelcome(nil, []byte(s.addr()), []byte(allProfiles))
	case r.Op != opP && s.redirectTo != "":
		return protocol.AppendMoved(nil, r.Op, r.Key, []byte(s.redirectTo))
	case r.Op == opA && string(r.Key) == "busy":
		return nil
	case r.Op == opA:
		return protocol.AppendGrant(nil, r.Key, nextToken(), time.Minute)
	}
	return fmt.Appendf(nil, "%s\n", line)
}

func (s *tcpServer) redirect(to string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.redirectTo = to
}

func (s *tcpServer) cut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, nc := range s.conns {
		_ = nc.Close()
	}
	s.conns = nil
}

func (s *tcpServer) stop() {
	_ = s.listener.Close()
	s.cut()
}

// loneCaller returns a client that has served one caller for long enough to let it read.
func loneCaller(t *testing.T, addrs string, opts ...Option) *Client {
	c, err := Dial(bg, addrs, append(opts, Logger(slog.New(slog.DiscardHandler)))...)
	check(t, err)
	t.Cleanup(func() { _ = c.Close() })
	for range 30 {
		check(t, c.Do(bg, "k", noWork))
	}
	return c
}

// soon fails unless f returns before the client would ping an idle connection.
func soon(t *testing.T, what string, f func()) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
	case <-time.After(10 * time.Second):
		t.Fatalf("%s does not end", what)
	}
}

func TestADeadConnectionIsNoticedWhileNobodyCalls(t *testing.T) {
	for _, opts := range [][]Option{nil, {FastRelease()}} {
		s := newTCPServer(t)
		c := loneCaller(t, s.addr(), opts...)
		s.stop()
		soon(t, "the connection", func() {
			for c.Connected() == nil {
				time.Sleep(time.Millisecond)
			}
		})
	}
}

func TestACallerThatReadsCanBeEnded(t *testing.T) {
	for want, end := range map[error]func(c *Client, cancel func()){
		context.Canceled: func(_ *Client, cancel func()) { cancel() },
		ErrClosed:        func(c *Client, _ func()) { _ = c.Close() },
	} {
		pinged := 0
		for range 5 {
			s := newTCPServer(t)
			c := loneCaller(t, s.addr())
			ctx, cancel := context.WithCancel(bg)
			time.AfterFunc(time.Millisecond, func() { end(c, cancel) })
			soon(t, "the acquire", func() {
				_, err := c.Acquire(ctx, "busy")
				if !errors.Is(err, want) {
					t.Errorf("the error is %v; want %v", err, want)
				}
			})
			cancel()
			if s.pings.Load() > 0 {
				pinged++
			}
		}
		if pinged > 2 { // one may be due to a stall of the machine
			t.Errorf("%d of 5 acquires have ended with %v only after a ping", pinged, want)
		}
	}
}

// Callers come and go, give up, lose their connections and are redirected, and then the client closes under them.
func TestFailoversCancelsAndCloseOnRealSockets(t *testing.T) {
	for round := range 8 {
		servers := []*tcpServer{newTCPServer(t), newTCPServer(t)}
		opts := []Option{OnEvent(func(context.Context, Event) {}), FastRelease()}[:round%3]
		c := loneCaller(t, servers[0].addr()+","+servers[1].addr(), opts...)
		var callers sync.WaitGroup
		for range 1 + round%4*round {
			callers.Go(func() { callUntilClosed(t, c) })
		}
		for range 10 {
			time.Sleep(rand.N(10 * time.Millisecond))
			active := rand.N(2)
			servers[active].redirect("")
			servers[1-active].redirect(servers[active].addr())
			if rand.N(3) == 0 {
				servers[rand.N(2)].cut()
			}
		}
		_ = c.Close()
		soon(t, "a caller", callers.Wait)
		c.driver.Lock()
		idle := c.driver.Idle()
		c.driver.Unlock()
		soon(t, "a goroutine of the client", func() { <-idle })
	}
}

func callUntilClosed(t *testing.T, c *Client) {
	for {
		ctx, cancel := context.WithTimeout(bg, rand.N(5*time.Millisecond))
		var err error
		switch rand.N(20) {
		case 0:
			err = c.Do(ctx, "busy", noWork)
		case 1:
			err = c.DoAll(ctx, []string{"a", "b"}, func(ctx context.Context, ls *Locks) error { return ls.Keep(ctx, time.Minute) })
		default:
			err = c.Do(ctx, "k", noWork)
		}
		cancel()
		switch {
		case errors.Is(err, ErrClosed):
			return
		case err != nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, ErrNoConnection):
			t.Error(err)
			return
		}
	}
}
