package httplocks_test

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stile-lock/stile/server/internal/system/proxyproto"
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

// A caller that has closed only its sending side reads the refusal, which must not blame the node.
func TestACallerThatHalfClosesIsToldSo(t *testing.T) {
	tcp := socket(t, "close")
	run(t, func(w *world) {
		ours, theirs := net.Pipe()
		defer func() { _ = ours.Close() }()
		w.accepts <- layer{theirs, tcp}
		_, _ = io.WriteString(ours, "POST /v1/locks/k HTTP/1.1\r\nHost: lock1\r\n\r\n")
		wantHalfClosed(t, ours)
	})
}

// sendsOnly is the node's end of a connection whose input ends after a request.
type sendsOnly struct {
	net.Conn
	input io.Reader
}

func (c sendsOnly) Read(p []byte) (int, error) { return c.input.Read(p) }

// Here net/http notices the end of the input, after the request has begun to wait.
func TestAWaiterThatHalfClosesIsToldSo(t *testing.T) {
	for _, request := range []string{"POST /v1/locks/k?wait=60", "GET /v1/locks/k?wait=60&after=1"} {
		run(t, func(w *world) {
			w.send("POST /v1/locks/k").want("200")
			ours, theirs := net.Pipe()
			defer func() { _ = ours.Close() }()
			input, sending := io.Pipe()
			w.accepts <- sendsOnly{theirs, input}
			_, _ = io.WriteString(sending, request+" HTTP/1.1\r\nHost: lock1\r\n\r\n")
			synctest.Wait()
			_ = sending.Close()
			wantHalfClosed(t, ours)
			w.wantTable(1, 0)
		})
	}
}

func wantHalfClosed(t *testing.T, nc net.Conn) {
	t.Helper()
	response, err := http.ReadResponse(bufio.NewReader(nc), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	body, _ := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(body), "closed its sending side") {
		t.Errorf("the response is %s: %s", response.Status, body)
	}
}
