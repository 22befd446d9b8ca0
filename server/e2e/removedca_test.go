package e2e

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol/testca"
)

// certified is a connection with a client certificate.
type certified struct {
	t *testing.T
	*tls.Conn
	in *bufio.Reader
}

func connectWith(t *testing.T, addr string, nodes, own *testca.CA) certified {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(contentOf(t, nodes.File)))
	nc, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{own.Pair("client")}})
	must(t, err)
	t.Cleanup(func() { _ = nc.Close() })
	must(t, nc.SetDeadline(time.Now().Add(namedWithin)))
	return certified{t, nc, bufio.NewReader(nc)}
}

func (c certified) ask(line string) string {
	c.t.Helper()
	_, err := fmt.Fprintln(c, line)
	must(c.t, err)
	answer, err := c.in.ReadString('\n')
	must(c.t, err)
	return strings.TrimSpace(answer)
}

func (c certified) get(addr string) int {
	c.t.Helper()
	_, err := fmt.Fprintf(c, "GET /v1/locks/door HTTP/1.1\r\nHost: %s\r\n\r\n", addr)
	must(c.t, err)
	response, err := http.ReadResponse(c.in, nil)
	must(c.t, err)
	_, err = io.Copy(io.Discard, response.Body)
	must(c.t, errors.Join(err, response.Body.Close()))
	return response.StatusCode
}

func (c certified) wantEnd() {
	c.t.Helper()
	line, err := c.in.ReadString('\n')
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Errorf("received %q, %v; want the end of the connection", line, err)
	}
}

func TestRemovedCAClosesItsConnections(t *testing.T) {
	t.Parallel()
	kept, removed := testca.New(t, "kept"), testca.New(t, "removed")
	cert, key := kept.Issue("node", []string{"127.0.0.1"}, nil)
	var forwards, webs [3]string
	c := startWithFiles(t, "sync", map[string]string{
		"tls-cert": contentOf(t, cert), "tls-key": contentOf(t, key), "tls-client-ca": contentOf(t, kept.File) + contentOf(t, removed.File),
	}, func(i int) []string {
		forwards[i], webs[i] = fixedAddr(t), fixedAddr(t)
		return []string{"--listen-forward=" + forwards[i], "--http=" + webs[i]}
	})
	c.nodes[0].waitFor("this node is active")
	c.awaitNoProblem()
	current, holder := connectWith(t, c.addrs[0], kept, kept), connectWith(t, c.addrs[0], kept, removed)
	c.await("the first node is active", func() bool { return strings.HasPrefix(current.ask("A probe -1 0.001"), "A probe ") })
	token := strings.Fields(holder.ask("A door -1 60"))[2]
	forwarded := connectWith(t, forwards[1], kept, removed)
	forwarded.ask("P open")
	currentWeb, oldWeb := connectWith(t, webs[1], kept, kept), connectWith(t, webs[1], kept, removed)
	currentWeb.get(webs[1])
	oldWeb.get(webs[1])

	c.reload(map[string]string{"tls-client-ca": contentOf(t, kept.File)}, 0, 1, 2)
	for _, old := range []certified{holder, forwarded, oldWeb} {
		old.wantEnd()
	}
	if status := currentWeb.get(webs[1]); status != http.StatusOK {
		t.Errorf("a caller with the other CA gets the status %d", status)
	}
	renewal := "K door " + token + " 60"
	if answer := current.ask(renewal); answer != renewal {
		t.Errorf("a client with the other CA can't renew the lock: %s", answer)
	}
}
