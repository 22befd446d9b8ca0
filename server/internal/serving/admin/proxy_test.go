package admin

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// remote is a listener on loopback that passes for one beyond it, where the server speaks HTTPS.
type remote struct{ net.Listener }

func (remote) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4zero} }

// healthAfter returns the status of /healthz on a connection that begins with the header, 0 for no response.
func healthAfter(t *testing.T, addr, header string, secure bool) int {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = nc.Close() }()
	_ = nc.SetDeadline(time.Now().Add(30 * time.Second))
	_, _ = io.WriteString(nc, header)
	if secure {
		nc = tls.Client(nc, &tls.Config{InsecureSkipVerify: true})
	}
	_, _ = io.WriteString(nc, "GET /healthz HTTP/1.0\r\n\r\n")
	resp, err := http.ReadResponse(bufio.NewReader(nc), nil)
	if err != nil {
		return 0
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

func TestHealthBehindAProxy(t *testing.T) {
	own := httptest.NewTLSServer(nil) // has a certificate
	own.Close()
	const line = "PROXY TCP4 192.0.2.7 192.0.2.9 40000 5626\r\n"
	for _, mode := range []string{"starting", "http", "https", "off"} {
		t.Run(mode, func(t *testing.T) {
			l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = l.Close() }()
			s := newServer(t, newNode(t), "s3cret")
			defer func() { _ = s.Close() }()
			s.cfg.ProxyProtocol = mode != "off"
			switch mode {
			case "starting":
				defer Starting(l, nil, true)()
			case "https":
				go func() { _ = s.Serve(remote{l}, &tls.Config{Certificates: own.TLS.Certificates}) }()
			default:
				go func() { _ = s.Serve(l, nil) }()
			}
			silent, err := net.Dial("tcp", l.Addr().String()) // delays nobody
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = silent.Close() }()
			for header, ok := range map[string]bool{
				"": true, line: mode != "off", "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00": mode != "off", "PROXY TCP4 nonsense\r\n": false,
			} {
				if status := healthAfter(t, l.Addr().String(), header, mode == "https"); (status == http.StatusOK) != ok {
					t.Errorf("after %q: status %d", header, status)
				}
			}
		})
	}
}
