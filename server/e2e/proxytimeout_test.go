package e2e

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol/testca"
)

const proxyHeader = "PROXY TCP4 192.0.2.7 192.0.2.9 40000 5625\r\n"

// behindProxy is a node with every listener that takes the header.
type behindProxy struct {
	Listen, Forward, HTTP, Admin string
	tls                          *tls.Config // of its clients; nil: the node has no TLS
}

func startBehindProxy(t *testing.T, secure bool) (b behindProxy) {
	t.Helper()
	flags := []string{"--proxy-protocol", "--listen-forward=127.0.0.1:0", "--http=127.0.0.1:0", "--handshake-timeout=1s"}
	if secure {
		ca := testca.New(t, "ours")
		cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
		flags = append(flags, "--tls-cert", cert, "--tls-key", key)
		b.tls = &tls.Config{RootCAs: ca.Pool, ServerName: "127.0.0.1"}
	}
	must(t, json.Unmarshal([]byte(start(t, flags...).waitFor(`"stiled serves"`)), &b))
	return b
}

// firstAnswer sends the header after a delay, and then the request. It returns the first line of the answer.
func firstAnswer(addr string, delay time.Duration, secure *tls.Config, request string) (string, error) {
	nc, err := net.DialTimeout("tcp", addr, patience)
	if err != nil {
		return "", err
	}
	defer func() { _ = nc.Close() }()
	_ = nc.SetDeadline(time.Now().Add(patience))
	time.Sleep(delay)
	_, err = io.WriteString(nc, proxyHeader)
	if err != nil {
		return "", err
	}
	conn := nc
	if secure != nil {
		conn = tls.Client(nc, secure)
	}
	_, err = io.WriteString(conn, request)
	if err != nil {
		return "", err
	}
	return bufio.NewReader(conn).ReadString('\n')
}

// The specification of the PROXY protocol asks a receiver to wait 3 s at least. The delay here is also longer than
// the time that an HTTP client has for its own header.
func TestEveryListenerWaitsForAProxyHeader(t *testing.T) {
	t.Parallel()
	const probe = "GET /readyz HTTP/1.0\r\n\r\n"
	var all sync.WaitGroup
	for _, secure := range []bool{false, true} {
		b := startBehindProxy(t, secure)
		for _, c := range []struct {
			flag, addr    string
			tls           *tls.Config
			request, want string
		}{
			{"listen", b.Listen, b.tls, "P x\n", "P x\n"},
			{"listen-forward", b.Forward, b.tls, "P x\n", "P x\n"},
			{"http", b.HTTP, b.tls, probe, "HTTP/1.0 200 "},
			{"admin", b.Admin, nil, probe, "HTTP/1.0 200 "}, // on loopback it has no TLS
		} {
			all.Go(func() {
				got, err := firstAnswer(c.addr, 6*time.Second, c.tls, c.request)
				if err != nil || !strings.HasPrefix(got, c.want) {
					t.Errorf("%s, tls=%t: got %q, %v, want %q", c.flag, secure, got, err, c.want)
				}
			})
		}
	}
	all.Wait()
}

// A second header meets the same code as a late one, without the wait.
func TestMisplacedProxyHeaderAsksForNoFlagThatIsSet(t *testing.T) {
	t.Parallel()
	for _, secure := range []bool{false, true} {
		b := startBehindProxy(t, secure)
		for _, addr := range []string{b.Listen, b.Forward} {
			got, err := firstAnswer(addr, 0, nil, proxyHeader)
			if err != nil || !strings.Contains(got, "too late or twice") || strings.Contains(got, "--proxy-protocol") {
				t.Errorf("tls=%t: got %q, %v", secure, got, err)
			}
		}
	}
}
