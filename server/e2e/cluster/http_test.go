package cluster

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/ports"
	"github.com/stile-lock/stile/protocol/testca"
)

// web is a caller of the HTTP ports of a cluster.
type web struct {
	client http.Client
	urls   []string // by node
	secret string
}

type webAnswer struct {
	Status int    `json:"-"` // 0: there was no response
	Token  uint64 `json:",string"`
	Code   string
	Holder *struct{ Value string }
}

func freeAddr(t *testing.T, ip string) string {
	t.Helper()
	addr, err := ports.Addr(ip)
	ok(t, err)
	t.Cleanup(func() { ports.Free(addr) })
	return addr
}

// startWeb starts the nodes with HTTP ports. flags may be nil.
func (c *cluster) startWeb(flags func(id int) []string) *web {
	c.t.Helper()
	w := &web{client: http.Client{Transport: &http.Transport{}}}
	c.t.Cleanup(w.client.CloseIdleConnections)
	for _, n := range c.Nodes() {
		ip, _, _ := net.SplitHostPort(n.Listen)
		all := []string{"--http", freeAddr(c.t, ip)}
		w.urls = append(w.urls, "http://"+all[1])
		if flags != nil {
			all = append(all, flags(n.ID)...)
		}
		c.start(n.ID, all...)
	}
	c.settled(1)
	return w
}

func (w *web) ask(ctx context.Context, node int, method, target, id string) (a webAnswer) {
	r, err := http.NewRequestWithContext(ctx, method, w.urls[node%len(w.urls)]+"/v1/locks/"+target, nil)
	if err != nil {
		panic(err)
	}
	r.Header.Set("Authorization", "Bearer "+w.secret)
	if id != "" {
		r.Header.Set("Idempotency-Key", id)
	}
	resp, err := w.client.Do(r)
	if err != nil {
		return a
	}
	defer func() { _ = resp.Body.Close() }()
	_ = json.NewDecoder(resp.Body).Decode(&a) // a proxy's errors are no JSON
	a.Status = resp.StatusCode
	return a
}

// insist asks one node after the other until one serves. It returns the number of failures.
func (w *web) insist(ctx context.Context, node int, method, target, id string) (a webAnswer, failures int) {
	for ; ctx.Err() == nil; failures++ {
		if a = w.ask(ctx, node+failures, method, target, id); a.Status != 0 && a.Status < 500 {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	return a, failures
}

// queueTwelve has twelve callers wait for a held key, and checks their order when that is released
// after the fault. It returns how many requests of each one failed.
func queueTwelve(t *testing.T, c *cluster, w *web, fault func(), holds func() bool) (failures [12]int) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	first, _ := w.insist(ctx, 0, "POST", "door?lease=60", "")
	var tokens [12]uint64
	var callers sync.WaitGroup
	for i := range tokens {
		callers.Go(func() {
			var a webAnswer
			a, failures[i] = w.insist(ctx, i, "POST", "door?wait=60", fmt.Sprint("caller-", i))
			tokens[i] = a.Token
			w.insist(ctx, i, "DELETE", fmt.Sprint("door?token=", a.Token), "")
		})
		until(t, "it waits, and the standbys know", func() bool {
			return c.status(1).Waiting == i+1 && c.status(2).Waiting == i+1 && c.status(3).Waiting == i+1
		})
	}
	fault()
	until(t, "all callers wait again", holds)
	if a, _ := w.insist(ctx, 1, "DELETE", fmt.Sprint("door?token=", first.Token), ""); a.Status != 200 {
		t.Errorf("the release: %+v", a)
	}
	callers.Wait()
	if tokens[0] <= first.Token || !slices.IsSorted(tokens[:]) {
		t.Errorf("after %d the callers got the tokens %v", first.Token, tokens)
	}
	return failures
}

// attached returns how many waiters have a connection to the node. A waiter's name does not show that, because
// names are replicated.
func (c *cluster) attached(id int) (n int) {
	var listing struct {
		Keys []struct {
			Waiters []struct {
				Client, Addr string
				Gone         bool
			}
		}
	}
	_, body := get(c.t, c.Node(id), "/keys?waiters=100")
	ok(c.t, json.Unmarshal(body, &listing))
	for _, k := range listing.Keys {
		for _, w := range k.Waiters {
			if strings.HasPrefix(w.Client, "http@") && w.Addr != "" && !w.Gone {
				n++
			}
		}
	}
	return n
}

func TestHTTPWaitersKeepTheirOrder(t *testing.T) {
	t.Parallel()
	for name, mode := range map[string]string{"kill": "async", "kill with a quorum": "quorum", "stop": "quorum", "pause": "async"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, false, "--replication", mode, longGrace)
			w := c.startWeb(nil)
			fault := c.Node(1).Kill
			switch name {
			case "stop":
				fault = func() { c.stop(1) }
			case "pause": // nothing but the cluster tells the other nodes, and its own callers would hang
				fault, w.urls = c.Node(1).Pause, w.urls[1:]
			}
			failures := queueTwelve(t, c, w, fault, func() bool { return c.attached(2) == 12 })
			if slices.Max(failures[:]) > 1 {
				t.Errorf("the callers had to try again %v times", failures)
			}
		})
	}
}

// Two callers at each node, and three on the wire, while the active node is cut off and returns.
func TestHTTPAndWireShareAKey(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, true, "--replication=quorum")
	w := c.startWeb(nil)
	ctx, cancel := context.WithCancel(t.Context())
	var inside atomic.Int32
	var newest atomic.Uint64
	var done [2]atomic.Int32 // over HTTP, on the wire
	// A holder that may have been delayed beyond its lease proves nothing.
	work := func(way int, token uint64, asked time.Time) {
		if time.Since(asked) > time.Second {
			return
		}
		alone, last := inside.Add(1) == 1, newest.Swap(token)
		time.Sleep(time.Millisecond)
		if inside.Add(-1); (!alone || last >= token) && time.Since(asked) < 2*time.Second {
			t.Errorf("token %d came after %d; it was the only holder: %t", token, last, alone)
		}
		done[way].Add(1)
	}
	var callers sync.WaitGroup
	for i := range 6 {
		callers.Go(func() {
			for ctx.Err() == nil {
				asked := time.Now()
				if a := w.ask(ctx, i, "POST", "door?wait=0.5&lease=2", ""); a.Status == 200 {
					work(0, a.Token, asked)
					w.insist(ctx, i, "DELETE", "door?token="+strconv.FormatUint(a.Token, 10), "")
				}
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	for range 3 {
		locks := c.client()
		callers.Go(func() {
			for ctx.Err() == nil {
				asked := time.Now()
				_ = locks.Do(ctx, "door", func(_ context.Context, l *client.Lock) error {
					work(1, l.Token(), asked)
					return nil
				}, client.Wait(500*time.Millisecond), client.Lease(2*time.Second))
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	defer callers.Wait()
	defer cancel()
	bothGoOn := func() {
		t.Helper()
		a, b := done[0].Load(), done[1].Load()
		until(t, "both kinds of callers get the key", func() bool { return done[0].Load() > a+20 && done[1].Load() > b+20 })
	}
	bothGoOn()
	c.Net.Partition([]int{1}, []int{2, 3})
	c.active(2)
	bothGoOn()
	if a := w.ask(ctx, 0, "POST", "other", ""); a.Status != 503 || a.Code != "no-active" {
		t.Errorf("the node that is cut off answers %+v", a)
	}
	c.Net.Heal()
	c.active(1)
	bothGoOn()
}

func TestHTTPWithSecretAndCertificates(t *testing.T) {
	t.Parallel()
	ca, secret := testca.New(t, "ours"), filepath.Join(t.TempDir(), "secret")
	ok(t, os.WriteFile(secret, []byte("sesame\n"), 0o600))
	c := newCluster(t, 3, false, "--tls-client-ca", ca.File, "--secret-file", secret)
	w := c.startWeb(func(id int) []string { return tlsFlags(c, ca, id) })
	want := func(what string, node, status int) {
		t.Helper()
		w.client.CloseIdleConnections()
		if a := w.ask(t.Context(), node, "POST", "door?value=ann", ""); a.Status != status || status == 409 && a.Holder.Value != "ann" {
			t.Errorf("%s: %+v, want status %d", what, a, status)
		}
	}
	w.secret = "sesame"
	want("without TLS", 0, 400)
	for i, url := range w.urls {
		w.urls[i] = "https" + url[len("http"):]
	}
	settings := &tls.Config{RootCAs: ca.Pool}
	w.client.Transport = &http.Transport{TLSClientConfig: settings}
	want("without a certificate", 0, 0)
	settings.Certificates, w.secret = []tls.Certificate{ca.Pair("caller")}, "wrong"
	want("with a wrong secret", 1, 401)
	w.secret = "sesame"
	want("at a standby", 1, 200)
	want("at the active node", 0, 409)
}

func TestHTTPWaitsEndWhenTheirCertificateLeavesItsAccount(t *testing.T) {
	t.Parallel()
	ca, accounts := testca.New(t, "ours"), filepath.Join(t.TempDir(), "accounts.yaml")
	ok(t, os.WriteFile(accounts, []byte("a: {certificate: caller, keys: [door]}"), 0o600))
	c := newCluster(t, 2, false, "--tls-client-ca", ca.File, "--accounts-file", accounts)
	w := c.startWeb(func(id int) []string { return tlsFlags(c, ca, id) })
	for i, url := range w.urls {
		w.urls[i] = "https" + url[len("http"):]
	}
	w.client.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool, Certificates: []tls.Certificate{ca.Pair("caller")}}}
	if a := w.ask(t.Context(), 0, "POST", "door?lease=600", ""); a.Status != 200 {
		t.Fatalf("%+v", a)
	}
	answers := make(chan webAnswer, 2)
	for node := range 2 {
		go func() { answers <- w.ask(t.Context(), node, "POST", "door?wait=20", "") }()
	}
	until(t, "both wait", func() bool { return c.status(1).Waiting == 2 })
	ok(t, os.WriteFile(accounts, []byte("a: {certificate: successor, keys: [door]}"), 0o600))
	for node := range 2 {
		c.Node(node + 1).Signal(syscall.SIGHUP)
	}
	for range 2 {
		if a := <-answers; a.Status != 401 {
			t.Errorf("%+v, want status 401", a)
		}
	}
}

func TestHTTPNeedsProtection(t *testing.T) {
	t.Parallel()
	status, said, err := rig.Run(rig.Patience, stiled, "--http", "0.0.0.0:0", "--state-dir", t.TempDir())
	ok(t, err)
	if want := "--http 0.0.0.0:0 is reachable from other machines"; status != 2 || !strings.Contains(said, want) {
		t.Errorf("status %d: %s", status, said)
	}
}
