package e2e

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

func TestHealthCheckWithAProxyHeader(t *testing.T) {
	t.Parallel()
	n := start(t, "--proxy-protocol")
	nc, err := net.Dial("tcp", n.admin)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = nc.Close() }()
	_ = nc.SetDeadline(time.Now().Add(patience))
	_, _ = io.WriteString(nc, "PROXY TCP4 192.0.2.7 192.0.2.9 40000 5626\r\nGET /active HTTP/1.0\r\n\r\n")
	if got, err := io.ReadAll(nc); err != nil || !strings.HasPrefix(string(got), "HTTP/1.0 200 ") {
		t.Errorf("%q, %v", got, err)
	}
	n.state() // without a header
}
