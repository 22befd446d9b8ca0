package relay

import (
	"io"
	"net"
	"testing"
	"time"
)

// server answers each connection with its name, and then echoes.
func server(t *testing.T, name string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				_, _ = io.WriteString(c, name)
				_, _ = io.Copy(c, c)
				_ = c.Close()
			}()
		}
	}()
	return l.Addr().String()
}

func start(t *testing.T, targets ...string) *Relay {
	t.Helper()
	r, err := Start(Config{Targets: targets})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// connect returns a connection through the relay, and the name of its server.
func connect(t *testing.T, r *Relay) (net.Conn, string) {
	t.Helper()
	c, err := net.Dial("tcp", r.Addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	name := make([]byte, 1)
	if _, err := io.ReadFull(c, name); err != nil {
		t.Fatal(err)
	}
	return c, string(name)
}

func TestTargetsTakeTurns(t *testing.T) {
	const refuses = "127.0.0.1:0"
	r := start(t, server(t, "a"), refuses, server(t, "b"))
	got := ""
	for range 4 {
		_, name := connect(t, r)
		got += name
	}
	if got != "abba" {
		t.Errorf("the connections went to %q", got)
	}
}

func TestConnectionsAreClosedInOrder(t *testing.T) {
	r := start(t, server(t, "a"))
	for _, end := range []func(){r.CloseConnections, r.Close} {
		c, _ := connect(t, r)
		end()
		if _, err := c.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("got %v, want the end of the stream", err)
		}
	}
}

// quickClient stands for a client's connection, and has connected again before its Close returns.
type quickClient struct {
	net.Conn
	reconnect func()
}

func (c *quickClient) Close() error {
	c.reconnect()
	return nil
}

// One call must not cut a client twice, however quickly it connects again.
func TestLaterConnectionsStayOpen(t *testing.T) {
	r := start(t, server(t, "a"))
	var later []net.Conn
	for range 50 {
		client := new(quickClient)
		client.reconnect = func() {
			r.open.Delete(client)
			c, _ := connect(t, r)
			later = append(later, c)
		}
		serverSide, _ := net.Pipe()
		r.open.Store(client, serverSide)
	}
	r.CloseConnections()
	if len(later) != 50 {
		t.Fatalf("%d of 50 connections were closed", len(later))
	}
	for _, c := range later {
		_, _ = io.WriteString(c, "b") // a failure shows in the read
		if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
			t.Fatalf("a later connection has ended too: %v", err)
		}
	}
}
