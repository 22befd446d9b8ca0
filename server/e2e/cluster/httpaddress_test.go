package cluster

import (
	"bufio"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/testca"
)

// forwardedFor sends requests as a proxy does for a caller with this address.
type forwardedFor struct {
	caller string
	next   http.RoundTripper
}

func (f forwardedFor) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("X-Forwarded-For", f.caller)
	return f.next.RoundTrip(r)
}

func (w *web) from(caller string) *web {
	return &web{client: http.Client{Transport: forwardedFor{caller, w.client.Transport}}, urls: w.urls, secret: w.secret}
}

// addresses returns those of a key's holder and waiters, with spaces between them.
func addresses(t *testing.T, n *rig.Node, key string) string {
	t.Helper()
	type client struct{ Addr string }
	var listing struct {
		Keys []struct {
			Holder  client
			Waiters []client
		}
	}
	_, body := get(t, n, "/keys?waiters=10&prefix="+key)
	ok(t, json.Unmarshal(body, &listing))
	var all []string
	for _, k := range listing.Keys {
		all = append(all, k.Holder.Addr)
		for _, w := range k.Waiters {
			all = append(all, w.Addr)
		}
	}
	return strings.Join(all, " ")
}

// wantOwnAddress has a client claim another address as a node would, but without a cluster secret.
func wantOwnAddress(t *testing.T, n *rig.Node, nc net.Conn) {
	t.Helper()
	defer func() { _ = nc.Close() }()
	const claim = "http-caller/203.0.113.66/"
	proof := hmac.New(sha256.New, nil)
	proof.Write([]byte(claim))
	ok(t, nc.SetDeadline(time.Now().Add(rig.Patience)))
	_, err := fmt.Fprintf(nc, "H 1 client\nP %s%x\nA claimed 0 60\n", claim, proof.Sum(nil))
	ok(t, err)
	in := bufio.NewScanner(nc)
	for range 3 {
		in.Scan()
	}
	if got := addresses(t, n, "claimed"); got != nc.LocalAddr().String() {
		t.Errorf("the client at %s is shown at %q", nc.LocalAddr(), got)
	}
}

// While the cluster secret is rotated, a node's proof may be wrong. The address before it is another caller's.
func TestAWrongProofEndsTheLastAddress(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, false, longTimeout)
	const first = "http-caller/203.0.113.1/"
	proof := hmac.New(sha256.New, nil)
	proof.Write([]byte(first))
	conn := c.dial(1)
	for _, line := range []string{
		"H 1 job", fmt.Sprintf("P %s%x", first, proof.Sum(nil)), "A first 0 60", "P http-caller/203.0.113.2/00", "A second 0 60",
	} {
		ask(t, conn, "%s", line)
	}
	got := addresses(t, c.Node(1), "first") + " " + addresses(t, c.Node(1), "second")
	if want := "203.0.113.1 " + conn.LocalAddr().String(); got != want {
		t.Errorf("the holders are shown at %q, want %q", got, want)
	}
}

// All callers have the same name, and take turns on the connections to the active node.
func TestTheAddressOfAnHTTPCaller(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	secret := filepath.Join(dir, "secret")
	ok(t, os.WriteFile(secret, []byte("the-secret-of-the-cluster\n"), 0o600))
	audit := func(id int) string { return filepath.Join(dir, fmt.Sprint(id)) }
	c := newCluster(t, 3, false, "--cluster-secret-file", secret, "--http-trusted-proxies=127.0.0.0/8",
		"--replication=quorum", "--failback-delay=manual", longTimeout)
	w := c.startWeb(func(id int) []string { return []string{"--audit-log", audit(id)} })
	send := func(caller string, node int, method, target string) webAnswer {
		a, _ := w.from(caller).insist(t.Context(), node-1, method, target+"&name=job", "")
		return a
	}

	local := send("203.0.113.1", 1, "POST", "local?lease=600")
	forwarded := send("2001:db8::2", 2, "POST", "forwarded?lease=600")
	send("203.0.113.3", 2, "PUT", "forwarded?lease=30&token=1")
	waited := make(chan webAnswer, 1)
	go func() { waited <- send("203.0.113.4", 2, "POST", "local?wait=60") }()
	until(t, "the holder and the waiter are shown", func() bool { return addresses(t, c.Node(1), "local") == "203.0.113.1 203.0.113.4" })
	if got := addresses(t, c.Node(1), "forwarded"); got != "2001:db8::2" {
		t.Errorf("the holder is shown at %q", got)
	}
	send("203.0.113.1", 3, "DELETE", fmt.Sprint("local?token=", local.Token))
	<-waited
	nc, err := net.Dial("tcp", c.Node(1).Listen)
	ok(t, err)
	wantOwnAddress(t, c.Node(1), nc)

	c.stop(1)
	lines, err := os.ReadFile(audit(1))
	ok(t, err)
	for _, want := range []string{`"ended":"released","remote":"203.0.113.1"`, `"code":"not-held","remote":"203.0.113.3"`} {
		if !strings.Contains(string(lines), want) {
			t.Errorf("the audit log lacks %s:\n%s", want, lines)
		}
	}
	send("2001:db8::2", 3, "PUT", fmt.Sprint("forwarded?lease=30&token=", forwarded.Token))
	shown := addresses(t, c.Node(2), "forwarded") + addresses(t, c.Node(3), "forwarded")
	if shown != "2001:db8::2" {
		t.Errorf("after the failover and a renewal, the holder is shown at %q", shown)
	}
}

func TestOnlyNodesTellAddressesWithoutAClusterSecret(t *testing.T) {
	t.Parallel()
	t.Run("alone", func(t *testing.T) {
		c := startCluster(t, 1, false)
		nc, err := net.Dial("tcp", c.Node(1).Listen)
		ok(t, err)
		wantOwnAddress(t, c.Node(1), nc)
	})
	t.Run("certificates", func(t *testing.T) {
		ca := testca.New(t, "ours")
		c := newCluster(t, 2, false, "--tls-client-ca", ca.File, "--http-trusted-proxies=127.0.0.0/8", longTimeout)
		urls := c.startWeb(func(id int) []string { return tlsFlags(c, ca, id) }).urls
		settings := &tls.Config{RootCAs: ca.Pool, Certificates: []tls.Certificate{ca.Pair("job")}}
		w := &web{urls: []string{"https" + urls[1][len("http"):]}, client: http.Client{Transport: &http.Transport{TLSClientConfig: settings}}}
		t.Cleanup(w.client.CloseIdleConnections)
		w.from("203.0.113.1").insist(t.Context(), 0, "POST", "forwarded", "")
		if got := addresses(t, c.Node(1), "forwarded"); got != "203.0.113.1" {
			t.Errorf("the holder is shown at %q", got)
		}
		nc, err := tls.Dial("tcp", c.Node(1).Listen, settings)
		ok(t, err)
		wantOwnAddress(t, c.Node(1), nc)
	})
}

// A released node answers the ping with the caller's address like any other.
func TestHTTPThroughAStandbyOfAReleasedNode(t *testing.T) {
	t.Parallel()
	audit := filepath.Join(t.TempDir(), "audit")
	c := newCluster(t, 2, false, "--audit-log", audit, longTimeout)
	c.Node(1).Binary = released(t, "stiled")
	w := c.startWeb(nil)
	grant, _ := w.insist(t.Context(), 1, "POST", "k?lease=60", "")
	end := w.ask(t.Context(), 1, "DELETE", fmt.Sprint("k?token=", grant.Token), "")
	c.stop(1)
	lines, err := os.ReadFile(audit)
	ok(t, err)
	if end.Status != http.StatusOK || strings.Contains(string(lines), "refusal") {
		t.Errorf("the release gets %+v, and the audit log has:\n%s", end, lines)
	}
}
