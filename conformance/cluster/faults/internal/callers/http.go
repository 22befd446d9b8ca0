package callers

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/faults/internal/judge"
)

const (
	// HTTPCaller is the name of the callers that use HTTP.
	HTTPCaller = "http"
	// HTTPSource is the address that they come from, which is no node's.
	HTTPSource = "127.0.3.1"
)

// HTTP uses locks as docs/http.md says. It takes the nodes in turn as a load balancer does, so most
// of its requests pass through a standby.
type HTTP struct {
	*Target
	client http.Client
	node   int
}

// NewHTTP returns a caller over HTTP.
func NewHTTP(t *Target) *HTTP {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(HTTPSource)}}
	// On a kept connection, net/http may repeat a request without telling.
	transport := &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}
	return &HTTP{Target: t, client: http.Client{Transport: transport, Timeout: wait + 5*time.Second}}
}

// Worker returns the caller's activities.
func (h *HTTP) Worker() Worker {
	return Worker{Caller: HTTPCaller, Pause: 30 * time.Millisecond, Activities: []Activity{
		{"lock", h.lock}, {"new key", h.newKey}, {"lock", h.lock}, {"watch", h.watch},
	}}
}

// response is a node's final response to a request.
type response struct {
	Token  uint64 `json:",string"`
	Lease  float64
	Code   string
	Holder *struct {
		Token uint64 `json:",string"`
		Value string
	}

	status     int // 0: there was none
	sent, done time.Time
	repeated   bool // an earlier copy may have had an effect
}

// leaseEnd counts the lease from the request, which is safe however late the response is.
func (r response) leaseEnd() time.Time {
	return r.sent.Add(time.Duration(r.Lease * float64(time.Second)))
}

// exchange sends one copy of a request to the next node.
func (h *HTTP) exchange(ctx context.Context, method, path, idempotencyKey string) (r response, err error) {
	h.node = (h.node + 1) % len(h.Nodes)
	request, err := http.NewRequestWithContext(ctx, method, "http://"+h.Nodes[h.node].HTTP+"/v1/locks/"+path, nil)
	if err != nil {
		return r, err
	}
	request.Header.Set("Authorization", "Bearer "+Secret(HTTPCaller))
	if method == http.MethodPost {
		request.Header.Set("Idempotency-Key", idempotencyKey)
	}
	r.sent = time.Now()
	reply, err := h.client.Do(request)
	if err != nil {
		return r, err
	}
	defer func() { _ = reply.Body.Close() }()
	err = json.NewDecoder(reply.Body).Decode(&r)
	r.status = reply.StatusCode
	r.done = time.Now()
	return r, err
}

// ask sends a request until a node decides it.
func (h *HTTP) ask(ctx context.Context, method, format string, args ...any) response {
	path := fmt.Sprintf(format, args...)
	idempotencyKey := cryptorand.Text()
	repeated := false
	for began := time.Now(); ctx.Err() == nil && time.Since(began) < retryFor; time.Sleep(50 * time.Millisecond) {
		r, err := h.exchange(ctx, method, path, idempotencyKey)
		if err != nil || r.status == http.StatusServiceUnavailable {
			repeated = true
			continue
		}
		if r.status != http.StatusOK && r.status != http.StatusConflict && r.status != http.StatusGone {
			h.Record.Report(judge.OddAnswer, HTTPCaller, r.sent, "node %d answered %s %s with %d %s", h.node+1, method, path, r.status, r.Code)
		}
		r.repeated = repeated
		return r
	}
	return response{}
}

func (h *HTTP) acquire(ctx context.Context, g *judge.Grant, wait, lease time.Duration) response {
	r := h.ask(ctx, http.MethodPost, "%s?wait=%g&lease=%g&share=%d&value=%s", g.Key, wait.Seconds(), lease.Seconds(), max(g.Permits, 1), g.Value)
	if r.status == http.StatusOK {
		g.Token = r.Token
		g.Got = r.done
		g.LeaseEnd = r.leaseEnd()
		g.Uncounted = r.Lease > 0
		h.Record.AddGrant(g)
	}
	return r
}

func (h *HTTP) release(ctx context.Context, g *judge.Grant) bool {
	g.ReleaseSent = time.Now()
	r := h.ask(ctx, http.MethodDelete, "%s?token=%d", g.Key, g.Token)
	switch {
	case r.status == http.StatusOK:
		g.Released = r.done
	case r.status == http.StatusGone && !r.repeated:
		g.Refused = r.done
	}
	return r.status == http.StatusOK
}

// Hold acquires a new key for the rest of the run. It returns nil if that fails.
func (h *HTTP) Hold(ctx context.Context) *judge.Grant {
	g := &judge.Grant{Caller: HTTPCaller, Key: h.unique("canary/"), Value: h.unique(HTTPCaller), Asked: time.Now()}
	r := h.acquire(ctx, g, wait, lastingLease)
	if r.status != http.StatusOK {
		return nil
	}
	return g
}

func (h *HTTP) lock(ctx context.Context, random *rand.Rand) bool {
	g := h.newGrant(HTTPCaller, random)
	r := h.acquire(ctx, g, wait, lease)
	if r.status != http.StatusOK {
		return false
	}
	work(random)
	r = h.ask(ctx, http.MethodPut, "%s?token=%d&lease=%g", g.Key, g.Token, lease.Seconds())
	switch r.status {
	case http.StatusOK:
		g.LeaseEnd = r.leaseEnd()
	case http.StatusGone:
		g.Refused = r.done
		return false
	}
	return h.release(ctx, g)
}

// newKey tries a key that nobody has used, so nothing can be in its way.
func (h *HTTP) newKey(ctx context.Context, _ *rand.Rand) bool {
	g := &judge.Grant{Caller: HTTPCaller, Key: h.unique("new/"), Value: h.unique(HTTPCaller), Asked: time.Now()}
	r := h.acquire(ctx, g, 0, lastingLease)
	// An earlier copy that a node reads late takes the nonce over (SPEC.md 9.4).
	if r.status == http.StatusConflict && r.Code != "superseded" {
		rule := judge.NewKeyRefused
		if r.Code == "spent" {
			rule = judge.NewKeySpent
		}
		h.Record.Report(rule, HTTPCaller, g.Asked, "node %d answered the POST of %s with 409 %s", h.node+1, g.Key, r.Code)
	}
	return r.status == http.StatusOK && h.release(ctx, g)
}

func (h *HTTP) watch(ctx context.Context, random *rand.Rand) bool {
	key := pick(random, lockKeys)
	var token uint64
	for range 2 {
		r := h.ask(ctx, http.MethodGet, "%s?after=%d&wait=%g", key, token, wait.Seconds())
		if r.status != http.StatusOK {
			return false
		}
		l := judge.Look{Caller: HTTPCaller, Key: key, Sent: r.sent, Done: r.done, Node: h.Nodes[h.node].HTTP}
		if r.Holder != nil {
			l.Token = r.Holder.Token
			l.Value = r.Holder.Value
		}
		h.Record.AddLook(l)
		token = l.Token
	}
	return true
}
