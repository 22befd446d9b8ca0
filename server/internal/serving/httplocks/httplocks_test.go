package httplocks_test

import (
	"bufio"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/serving/httplocks"
	"github.com/stile-lock/stile/server/internal/serving/node"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// world is an HTTP server in memory. Whatever its route says, one real node has the locks.
type world struct {
	t       *testing.T
	node    *node.Node
	server  *httplocks.Server
	accepts chan net.Conn
	secret  string
	callers byte
	unready protocol.Code
	cutOff  atomic.Bool
	live    string // the only nonce that this node knows
	ended   bool   // this node knows that a lock has ended
	crowded bool   // each address is at its limit
	link    link   // to the node far:1

	mu      sync.Mutex
	active  string
	changed chan struct{}
	opened  int
}

func run(t *testing.T, f func(w *world), flags ...string) {
	cfg, err := config.Parse(append(flags, "--advertise=node:1", "--http=127.0.0.1:5627"), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Secrets = secrets.NewSet()
	synctest.Test(t, func(t *testing.T) {
		var token atomic.Uint64
		w := &world{t: t, accepts: make(chan net.Conn), changed: make(chan struct{})}
		w.node = node.New(node.Config{Config: cfg, Tokens: func() (uint64, bool) { return token.Add(1), true }})
		w.server = httplocks.New(httplocks.Config{
			Node: w, MaxConnections: 100, Named: func(host string) bool { return host == "lock1" }, Log: slog.New(slog.DiscardHandler),
			TrustedProxies: cfg.TrustedProxies, Unready: func() (protocol.Code, string) { return w.unready, "" },
		})
		go func() { _ = w.server.Serve(w, nil) }()
		f(w)
		if w.server != nil {
			w.stop()
		}
	})
}

func (w *world) stop() {
	if err := errors.Join(w.server.Shutdown(context.Background()), w.node.Shutdown(context.Background())); err != nil {
		w.t.Error(err)
	}
	w.server = nil
}

func (w *world) Accept() (net.Conn, error) {
	if nc, ok := <-w.accepts; ok {
		return nc, nil
	}
	return nil, net.ErrClosed
}
func (w *world) Close() error   { close(w.accepts); return nil }
func (w *world) Addr() net.Addr { return &net.TCPAddr{} }

func (w *world) Route() (string, bool, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.active, true, w.changed
}

func (w *world) route(active string) {
	w.mu.Lock()
	close(w.changed)
	w.active, w.changed = active, make(chan struct{})
	w.mu.Unlock()
}

func (w *world) Local() (net.Conn, protocol.Code) {
	ours, refusal := w.node.Gateway(nil).Local()
	if refusal != 0 {
		return nil, refusal
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.opened++
	return ours, 0
}

// Dial knows these nodes: one is dead, one is full, one passes requests on but only the answer to the hello
// comes back, and any other works.
func (w *world) Dial(_ context.Context, addr string) (net.Conn, error) {
	if addr == "dead:1" {
		return nil, errors.New("connection refused")
	}
	if addr == "full:1" {
		ours, theirs := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, theirs) }()
		go func() { _, _ = io.WriteString(theirs, "E ? ? limit\n") }()
		return ours, nil
	}
	nc, _ := w.Local()
	if addr == "far:1" {
		return w.link.carry(nc), nil
	}
	if addr != "mute:1" {
		return nc, nil
	}
	ours, theirs := net.Pipe()
	go func() { _, _ = io.Copy(nc, theirs); _ = nc.Close() }()
	go func() {
		in := bufio.NewReader(nc)
		hello, _ := in.ReadBytes('\n')
		_, _ = theirs.Write(hello)
		_, _ = io.Copy(io.Discard, in)
	}()
	return ours, nil
}

func (w *world) CutOff() bool { return w.cutOff.Load() }

func (w *world) Announcement(caller netip.Addr) []byte { return []byte(caller.String()) }

// The table is that of a standby that lags.
func (w *world) Asked(_, nonce []byte) (string, bool) { return "", string(nonce) == w.live }
func (w *world) Shares([]byte, int) []uint16          { return nil }
func (w *world) Ended([]byte, uint64) bool            { return w.ended }

func (w *world) Enter(net.Addr) (func(), bool)           { return func() {}, !w.crowded }
func (w *world) NeedsSecret() bool                       { return w.secret != "" }
func (w *world) Reloaded() <-chan struct{}               { return nil }
func (w *world) Refused(net.Addr, []byte, protocol.Code) {}

func (w *world) Authorize(_ net.Addr, got string, _ *x509.Certificate) (passOn string, barred bool) {
	if got != w.secret {
		return "", false
	}
	return got, false
}

// from gives each request another address.
type from struct {
	net.Conn
	host byte
}

func (f from) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, f.host)} }

// pending is a request on a connection of its own.
type pending struct {
	w        *world
	nc       net.Conn
	request  string
	response chan string
}

// send sends "METHOD TARGET", header lines, and after an empty line a body.
func (w *world) send(request string) *pending {
	head, body, _ := strings.Cut(request, "\n\n")
	lines := strings.Split(head, "\n")
	lines[0] += " HTTP/1.1"
	if !strings.Contains(head, "Host:") {
		lines = append(lines, "Host: 127.0.0.1:5627")
	}
	if !strings.Contains(head, "Content-Length:") {
		lines = append(lines, fmt.Sprint("Content-Length: ", len(body)))
	}
	return w.sendRaw(request, strings.Join(lines, "\r\n")+"\r\n\r\n"+body)
}

func (w *world) sendRaw(name, text string) *pending {
	ours, theirs := net.Pipe()
	w.callers++
	w.accepts <- from{theirs, w.callers}
	p := &pending{w, ours, name, make(chan string, 1)}
	go func() { _, _ = io.WriteString(ours, text) }()
	go func() {
		defer p.hangUp()
		r, err := http.ReadResponse(bufio.NewReader(ours), &http.Request{Method: strings.Fields(text)[0]})
		if err != nil {
			p.response <- "closed"
			return
		}
		body, _ := io.ReadAll(r.Body)
		p.response <- fmt.Sprintf("%d %s retry=%s %s", r.StatusCode, r.Header.Get("Content-Type"), r.Header.Get("Retry-After"), body)
	}()
	synctest.Wait()
	return p
}

func (p *pending) hangUp() { _ = p.nc.Close() }

// want waits for the response, and returns how long that took.
func (p *pending) want(parts ...string) time.Duration {
	p.w.t.Helper()
	began, got := time.Now(), <-p.response
	for i, part := range parts {
		if !strings.Contains(got, part) || i == 0 && !strings.HasPrefix(got, part) {
			p.w.t.Errorf("%.200s\n got %s\nwant %s", p.request, got, part)
		}
	}
	synctest.Wait()
	return time.Since(began)
}

func (w *world) wantTable(held, waiting int) {
	w.t.Helper()
	synctest.Wait()
	if s := w.node.Status(); s.Held != held || s.Waiting != waiting {
		w.t.Errorf("%d keys are held and %d requests wait, want %d and %d", s.Held, s.Waiting, held, waiting)
	}
}

func TestALock(t *testing.T) {
	run(t, func(w *world) {
		w.send("GET /v1/locks/door").want("200 application/json", `{"holder":null,"key":"door"}`)
		watcher := w.send("GET /v1/locks/door?after=0&wait=60")
		w.send("POST /v1/locks/door?lease=2.5&value=two+%3Cwords%3E").want("200 application/json", `{"token":"1","lease":2.5,"safe_for":2.475,"key":"door"}`)
		const holder = `"holder":{"token":"1","lease":2.5,"holders":1,"value":"two \u003cwords\u003e","by":"http@192.0.2.3","held_for":0,"waiting":0}`
		watcher.want("200", holder)
		w.send("POST /v1/locks/door").want("409 application/problem+json", `"status":409,"code":"timeout"`, holder)
		if took := w.send("POST /v1/locks/door?wait=0.30000000000000004").want("409"); took != 300*time.Millisecond {
			t.Errorf("the wait took %v", took)
		}
		waiter := w.send("POST /v1/locks/door\nContent-Type: application/json\n\n" + `{"wait": 60, "value": "é\n"}`)
		w.send("PUT /v1/locks/door\nContent-Type: application/x-www-form-urlencoded\n\ntoken=1&lease=20").want("200", `{"token":"1","lease":20,"safe_for":19.8,"key":"door"}`)
		time.Sleep(15 * time.Second) // longer than a request may take to arrive
		synctest.Wait()              // safe_for counts from the ping that is due at this very instant
		w.send("DELETE /v1/locks/door?token=1").want("200", `{"token":"1","key":"door"}`)
		waiter.want("200", `{"token":"2","lease":30,"safe_for":44.55,"key":"door"}`)
		w.send("GET /v1/locks/door?after=2&wait=1").want("200", `"token":"2","lease":29,"holders":1,"value":"é\n"`)
		w.send("DELETE /v1/locks/door?token=1").want("410", `"code":"not-held"`)
		w.send("PUT /v1/locks/door?token=1&lease=30").want("410", `"code":"not-held"`)
		for _, status := range []string{"200", "200", "409"} {
			w.send("POST /v1/locks/permits?share=2&value=%FF").want(status)
		}
		w.send("GET /v1/locks/permits").want("200", `"holders":2,"value_hex":"ff"`)
	})
}

func TestKeysAreNotCleaned(t *testing.T) {
	run(t, func(w *world) {
		for path, key := range map[string]string{"a/b": "a/b", "a//b": "a//b", "a/../b": "a/../b", "/a/": "/a/", "%ff%3F%2F+": "\xff?/+", ".": "."} {
			w.send("POST /v1/locks/" + path).want("200")
			if _, held := w.node.Key([]byte(key), 0); !held {
				t.Errorf("%s has not locked %q", path, key)
			}
		}
	})
}

func TestRefusals(t *testing.T) {
	const post, asJSON = "POST /v1/locks/k", "\nContent-Type: application/json\n\n"
	run(t, func(w *world) {
		for request, want := range map[string][]string{
			"POST /v1/locks/":                             {"400", "bad-key"},
			"POST /v1/locks/a%20b":                        {"400", "bad-key", "without spaces"},
			"POST /v1/locks/%3F":                          {"400", "bad-key", "question mark", "key-of"},
			post + asJSON + `{"value":{"a":1}}`:           {"400", `"value must be a JSON string: put it in quotes"`},
			post + asJSON + `{"value":1}`:                 {"400", `"value must be a JSON string: put it in quotes"`},
			"POST /v1/locks/a%0AR+b+1":                    {"400", "bad-key"},
			post + strings.Repeat("k", 255):               {"400", "bad-key"},
			post + "?leese=5":                             {"400", "bad-request", "leese", "wait, lease, share, value"},
			post + "?token=5":                             {"400", "token"},
			post + "?wait=5s":                             {"400", "seconds"},
			post + "?wait=-1":                             {"400", "seconds"},
			post + "?wait=":                               {"400", "seconds"},
			post + "?wait=NaN":                            {"400", "seconds"},
			post + "?lease=0":                             {"400", "0.001"},
			post + "?lease=1e400":                         {"400", "0.001"},
			post + "?share=1.5":                           {"400", "9999"},
			post + "?share=10000":                         {"400", "9999"},
			post + "?wait=1&wait=2":                       {"400", "2 times"},
			post + "?wait=1;lease=2":                      {"400", "query"},
			post + "?value=" + strings.Repeat("v", 256):   {"400", "255 bytes"},
			post + "?wait=1" + asJSON + `{"wait":1}`:      {"400", "2 times"},
			post + asJSON + `{"wait":1,"wait":2}`:         {"400", "2 times"},
			post + asJSON + `{"wait":"1"}`:                {"400", "number"},
			post + asJSON + `{"leese":null}`:              {"400", "no parameter", "leese"},
			post + asJSON + `{"wait":[]}`:                 {"400", "number"},
			"POST /v1/locks":                              {"400", "bad-key", "the parameter key"},
			post + "?key=other":                           {"400", "only in the path", `"key":"k"`},
			post + "?name=two+words":                      {"400", "without spaces"},
			post + "?wait=9&poll=5":                       {"400", "needs the header Idempotency-Key"},
			post + "?wait=9&poll=0.5\nIdempotency-Key: n": {"400", "from 1 to"},
			post + "\nContent-Type: multipart/form-data; boundary=b\n\n--b\r\n": {"400", "multipart"},
			post + "\nContent-Type: multipart/form-data\n\nwait=1":              {"400", "multipart"},
			"DELETE /v1/locks/k\nIdempotency-Key: n":                            {"400", "token is missing"},
			"DELETE /v1/acquires?key=k":                                         {"400", "Idempotency-Key is missing"},
			"POST /v1/acquires?key=k":                                           {"405", "DELETE to cancel"},
			"POST /readyz":                                                      {"405", "use GET"},
			post + asJSON + `{"wait":1} {}`:                                     {"400", "JSON object"},
			post + asJSON + `[1]`:                                               {"400", "JSON object"},
			post + asJSON + strings.Repeat(" ", 5000):                           {"413", "4096"},
			post + "\nContent-Type: text/plain\n\nwait=1":                       {"415", "text/plain", "application/json"},
			post + "\nIdempotency-Key: ":                                        {"400", "Idempotency-Key"},
			post + "\nOrigin: https://example.com":                              {"403", "other origins"},
			post + "\nOrigin: null":                                             {"403", "other origins"},
			post + "\nOrigin: http://127.0.0.1:8080":                            {"403", "other origins"},
			post + "\nHost: example.com:5627":                                   {"403", "example.com"},
			post + "\nX: " + strings.Repeat("x", 30_000):                        {"431"},
			"GET /v1/locks/k\nSec-Fetch-Site: cross-site":                       {"403"},
			"GET /v1/locks/k?wait=5":                                            {"400", "needs after"},
			"PUT /v1/locks/k":                                                   {"400", "token is missing"},
			"PUT /v1/locks/k?token=1":                                           {"400", "lease is missing"},
			"PUT /v1/locks/k?token=0":                                           {"400", "digits"},
			"PUT /v1/locks/k?token=18446744073709551616":                        {"400", "digits"},
			"DELETE /v1/locks/k" + asJSON + `{"token": 1}`:                      {"400", "rounded"},
			"PATCH /v1/locks/k":                                                 {"405", "POST to acquire"},
			"GET /v2/locks/k":                                                   {"404", "/v1/locks/KEY"},
		} {
			// net/http ends the body of its 431 by closing the connection, half a second later.
			if took := w.send(request).want(want...); took > 0 && want[0] != "431" {
				t.Errorf("%.80s: the refusal took %v", request, took)
			}
		}
		w.wantTable(0, 0)
		for _, host := range []string{"localhost:5627", "[::1]:5627", "10.0.0.7", "LOCK1.:5627\nOrigin: http://lock1.:5627"} {
			w.send("GET /v1/locks/k\nHost: " + host).want("200")
		}
		w.send("GET /v1/openapi.json").want("200 application/json", `"openapi"`)
	})
}

func TestSlowRequests(t *testing.T) {
	run(t, func(w *world) {
		header := w.sendRaw("half a header", "POST /v1/locks/k HTTP/1.1\r\nHo")
		body := w.send("POST /v1/locks/k\nContent-Length: 100\n\nwait")
		if took := body.want("408") + header.want(""); took != 5*time.Second {
			t.Errorf("they were given up after %v", took)
		}
		w.wantTable(0, 0)
	})
}

func TestSecret(t *testing.T) {
	run(t, func(w *world) {
		w.secret = "sesame"
		w.send("POST /v1/locks/k").want("401", "Authorization: Bearer")
		w.send("POST /v1/locks/k\nAuthorization: Basic sesame").want("401", "Authorization: Bearer")
		w.send("GET /v1/locks/k\nAuthorization: Bearer other").want("401", "wrong", "your account", "--secret-file")
		w.send("POST /v1/locks/k\nAuthorization: Bearer sesame\nOrigin: https://example.com").want("403")
		w.wantTable(0, 0)
		w.send("POST /v1/locks/k\nAuthorization: bearer sesame\nHost: locks.example.com").want("200")
	})
}

func TestIdempotencyKey(t *testing.T) {
	const ann, bob = "POST /v1/locks/k?wait=60\nIdempotency-Key: ann", "POST /v1/locks/k?wait=60\nIdempotency-Key: 8e03978e-40d5-43e8-bc93-6894a57f9324"
	run(t, func(w *world) {
		w.send(ann).want("200", `"token":"1"`)
		first, later := w.send(bob), w.send("POST /v1/locks/k?wait=60")
		first.hangUp()
		time.Sleep(500 * time.Millisecond)
		second := w.send(bob)
		third := w.send(strings.Replace(bob, "Key: ", `Key: "`, 1) + `"`)
		second.want("409", "superseded")
		w.send(ann).want("200", `{"token":"1","lease":29.5,"safe_for":29.205,`)
		w.send("DELETE /v1/locks/k?token=1").want("200")
		third.want("200", `"token":"2"`)
		w.send(ann).want("409", `"code":"spent"`, `"holder":{"token":"2"`)
		later.hangUp()
		time.Sleep(100 * time.Millisecond)
		w.wantTable(1, 0)
	})
}

// A node that does not know the first acquire yet can't refuse the second.
func TestAnIdempotencyKeyWithAnotherShare(t *testing.T) {
	for _, id := range []string{"order-42", "8e03978e-40d5-43e8-bc93-6894a57f9324"} {
		run(t, func(w *world) {
			post := func(target string) *pending { return w.send("POST /v1/locks/" + target + "\nIdempotency-Key: " + id) }
			post("read?share=0").want("200", `{"token":"1"`)
			post("read?share=0").want("200", `{"token":"1"`)
			post("read").want("409", "timeout")
			post("written").want("200", `{"token":"2"`)
			post("written?share=1").want("200", `{"token":"2"`)
			post("written?share=0").want("409", "timeout")
			post("permits?share=3").want("200", `{"token":"3"`)
			post("permits?share=2").want("200", `{"token":"4"`)
		})
	}
}

func TestACallerBetweenTwoTries(t *testing.T) {
	const bob = "POST /v1/locks/k?wait=60\nIdempotency-Key: bob"
	for pause, first := range map[time.Duration]string{900 * time.Millisecond: "bob", 1100 * time.Millisecond: "cid"} {
		run(t, func(w *world) {
			w.send("POST /v1/locks/k").want("200")
			gone := w.send(bob)
			tries := map[string]*pending{"cid": w.send("POST /v1/locks/k?wait=60")}
			gone.hangUp()
			time.Sleep(pause)
			w.send("DELETE /v1/locks/k?token=1").want("200")
			tries["bob"] = w.send(bob)
			tries[first].want("200", `"token":"2"`)
		})
	}
}

// The grant is made, but its answer never reaches this node.
func TestHangingUpLeavesNoLock(t *testing.T) {
	run(t, func(w *world) {
		w.route("mute:1")
		unnamed, named := w.send("POST /v1/locks/a"), w.send("POST /v1/locks/b\nIdempotency-Key: n")
		w.wantTable(2, 0)
		unnamed.hangUp()
		named.hangUp()
		time.Sleep(100 * time.Millisecond)
		w.wantTable(1, 0)
		w.route("other:1")
		w.send("POST /v1/locks/b\nIdempotency-Key: n").want("200", `"token":"2"`)
	})
}

func TestARefusedSecondTryLeavesNoLock(t *testing.T) {
	run(t, func(w *world) {
		w.route("mute:1")
		request := w.send("POST /v1/locks/a")
		w.wantTable(1, 0)
		w.route("full:1")
		request.want("429")
		w.route("")
		time.Sleep(time.Second)
		w.wantTable(0, 0)
	})
}

func TestFailover(t *testing.T) {
	run(t, func(w *world) {
		w.send("POST /v1/locks/k?lease=600").want("200")
		w.route("mute:1")
		first := w.send("POST /v1/locks/k?wait=100")
		second := w.send("POST /v1/locks/k?wait=30")
		watcher := w.send("GET /v1/locks/k?after=1&wait=100")
		time.Sleep(20 * time.Second)
		w.route("dead:1")
		time.Sleep(500 * time.Millisecond)
		w.route("")
		time.Sleep(500 * time.Millisecond)
		w.send("DELETE /v1/locks/k?token=1").want("200")
		first.want("200", `"token":"2"`)
		watcher.want("200", `"token":"2"`)
		if took := second.want("409"); took != 9*time.Second {
			t.Errorf("the wait ended %v after the failover, want 9s", took)
		}
		w.route("dead:1")
		if took := w.send("PUT /v1/locks/k?token=2&lease=30").want("503", "retry=1", "no-active"); took > 2100*time.Millisecond {
			t.Errorf("the refusal took %v", took)
		}
	})
}

func TestLimits(t *testing.T) {
	run(t, func(w *world) {
		w.send("POST /v1/locks/k").want("200")
		w.send("POST /v1/locks/other").want("429", "retry=1", "no-room")
		waiter := w.send("POST /v1/locks/k?wait=60")
		w.send("POST /v1/locks/k?wait=60").want("429", "queue-full")
		watcher := w.send("GET /v1/locks/k?after=1&wait=60")
		w.send("GET /v1/locks/k").want("429", `"code":"limit"`)
		w.stop()
		waiter.want("503", "retry=1", "stopping")
		watcher.want("503", "stopping")
	}, "--max-held=1", "--max-waiters-per-key=1", "--max-connections=2")
}

func TestConnectionsAreReusedAndClosed(t *testing.T) {
	run(t, func(w *world) {
		for range 10 {
			w.send("GET /v1/locks/k").want("200")
		}
		w.send("POST /v1/locks/k").want("200")
		if k, _ := w.node.Key([]byte("k"), 0); k.Holder.Name != "http@192.0.2.11" {
			t.Errorf("the holder is %+v", k.Holder)
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if open := w.node.Status().Connections; w.opened != 1 || open != 0 {
			t.Errorf("%d connections were opened, and %d are left", w.opened, open)
		}
	})
}
