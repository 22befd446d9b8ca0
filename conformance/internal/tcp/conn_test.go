package tcp

import (
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"
)

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, c Conn, text string) {
	t.Helper()
	_, err := io.WriteString(c, text)
	ok(t, err)
}

// reads checks the rest of the input, and its end: nil for a FIN.
func reads(t *testing.T, c Conn, want string, end error) {
	t.Helper()
	if got, err := io.ReadAll(c); string(got) != want || !errors.Is(err, end) {
		t.Errorf("read %q and %v, want %q and %v", got, err, want, end)
	}
}

// flood writes until a write fails.
func flood(c Conn) (err error) {
	for b := make([]byte, 1<<16); err == nil; {
		_, err = c.Write(b)
	}
	return err
}

var cases = map[string]func(t *testing.T, a, b Conn){
	"a half-close leaves the other direction open": func(t *testing.T, a, b Conn) {
		write(t, a, "request")
		ok(t, a.CloseWrite())
		reads(t, b, "request", nil)
		write(t, b, "answer")
		ok(t, b.Close())
		reads(t, a, "answer", nil)
	},
	"a close without linger resets": func(t *testing.T, a, b Conn) {
		write(t, a, "last")
		ok(t, a.SetLinger(0))
		ok(t, a.Close())
		reads(t, b, "last", syscall.ECONNRESET)
		reads(t, a, "", net.ErrClosed)
	},
	"a close with unread input resets": func(t *testing.T, a, b Conn) {
		write(t, a, "12")
		_, err := b.Read(make([]byte, 1))
		ok(t, err)
		ok(t, b.Close())
		reads(t, a, "", syscall.ECONNRESET)
	},
	"the first write to a closed peer succeeds": func(t *testing.T, a, b Conn) {
		ok(t, b.Close())
		reads(t, a, "", nil)
		write(t, a, "lost")
		if err := flood(a); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("later writes: %v", err)
		}
	},
	"a peer that does not read blocks writes": func(t *testing.T, a, b Conn) {
		ok(t, a.SetDeadline(time.Now().Add(100*time.Millisecond)))
		if err := flood(a); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("writes: %v", err)
		}
		reads(t, a, "", os.ErrDeadlineExceeded)
	},
}

func TestSimulationIsLikeLinux(t *testing.T) {
	if runtime.GOOS == "linux" {
		t.Run("system", testNetwork)
	}
	Simulate()
	defer func() { simulated = nil }()
	t.Run("simulated", testNetwork)
}

func testNetwork(t *testing.T) {
	l, err := Reserve()
	ok(t, err)
	addr := l.Addr().String()
	defer Free(addr)
	for name, test := range cases {
		t.Run(name, func(t *testing.T) {
			a, err := Dial(t.Context(), addr)
			ok(t, err)
			b, err := l.Accept()
			ok(t, err)
			for _, c := range []net.Conn{a, b} {
				ok(t, c.SetDeadline(time.Now().Add(20*time.Second)))
				t.Cleanup(func() { _ = c.Close() })
			}
			test(t, a.(Conn), b.(Conn))
		})
	}
	if _, err := Listen(addr); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("a second listener: %v", err)
	}
	ok(t, l.Close())
	if _, err := Dial(t.Context(), addr); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a dial after the close: %v", err)
	}
}
