package httplocks_test

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"

	"github.com/stile-lock/stile/server/internal/proxyproto"
)

// layer is a connection that has another one below it, as TLS has.
type layer struct {
	net.Conn
	below net.Conn
}

func (l layer) NetConn() net.Conn { return l.below }

// socket returns the accepted end of a real connection, as with proxy-protocol. The kernel knows
// whether the client has left it "open", or has ended it with a "close" or a "reset".
func socket(t *testing.T, end string) net.Conn {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	accepted, err := proxyproto.Follow(l).Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = accepted.Close() })
	if end == "reset" {
		_ = client.(*net.TCPConn).SetLinger(0)
	}
	if end != "open" {
		_ = client.Close()
		_, err = accepted.Read(make([]byte, 1))
		if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
			t.Fatalf("the read ends with %v", err)
		}
	}
	return accepted
}

// A node that wakes from a pause finds requests whose callers have gone. The request travels through a pipe that stays
// open, because net/http would notice the end of a real connection at a random moment.
func TestARequestOfACallerThatHasGoneTakesNoLock(t *testing.T) {
	for end, held := range map[string]int{"open": 1, "close": 0, "reset": 0} {
		tcp := socket(t, end)
		run(t, func(w *world) {
			ours, theirs := net.Pipe()
			defer func() { _ = ours.Close() }()
			w.accepts <- layer{theirs, tcp}
			_, _ = io.WriteString(ours, "POST /v1/locks/k HTTP/1.1\r\nHost: lock1\r\nIdempotency-Key: n\r\n\r\n")
			response, err := http.ReadResponse(bufio.NewReader(ours), nil)
			if err != nil {
				t.Fatal(err)
			}
			_ = response.Body.Close()
			w.wantTable(held, 0)
		})
	}
}
