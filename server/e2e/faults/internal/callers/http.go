package callers

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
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
	transport := &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true, TLSClientConfig: t.tlsConfig()}
	return &HTTP{Target: t, client: http.Client{Transport: transport, Timeout: wait + 5*time.Second}}
}

// Worker returns the caller's activities.
func (h *HTTP) Worker() Worker {
	return Worker{Caller: HTTPCaller, Pause: 30 * time.Millisecond, Activities: []Activity{
		{"lock", h.lock}, {"new key", h.newKey}, {"lock", h.lock}, {"watch", h.watch}, {"cancel", h.cancel},
	}}
}

// response is a node's final response to a request.
type response struct {
	Token    uint64 `json:",string"`
	Lease    float64
	SafeFor  float64 `json:"safe_for"`
	Wait     float64
	Repeated bool
	Code     string
	Holder   *struct {
		Token uint64 `json:",string"`
		Value string
	}

	id         string // the Idempotency-Key
	status     int    // 0: there was none
	sent, done time.Time
	repeated   bool // an earlier copy may have had an effect
}

// leaseEnd counts from the request, which is safe however late the response is.
func (r response) leaseEnd() time.Time {
	return r.sent.Add(time.Duration(r.SafeFor * float64(time.Second)))
}

// exchange sends one copy of a request to the next node.
func (h *HTTP) exchange(ctx context.Context, method, path, idempotencyKey string) (response, error) {
	h.node = (h.node + 1) % len(h.Nodes)
	return h.exchangeWith(ctx, h.node, method, path, idempotencyKey)
}

func (h *HTTP) exchangeWith(ctx context.Context, node int, method, path, idempotencyKey string) (r response, err error) {
	request, err := http.NewRequestWithContext(ctx, method, h.url(node, "/v1/"+path), nil)
	if err != nil {
		return r, err
	}
	request.Header.Set("Authorization", "Bearer "+Secret(HTTPCaller))
	request.Header.Set("Idempotency-Key", idempotencyKey)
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
	return h.askAs(ctx, cryptorand.Text(), method, "locks?key="+fmt.Sprintf(format, args...))
}

func (h *HTTP) askAs(ctx context.Context, idempotencyKey, method, path string) response {
	repeated := false
	for began := time.Now(); ctx.Err() == nil && time.Since(began) < retryFor; time.Sleep(50 * time.Millisecond) {
		r, err := h.exchange(ctx, method, path, idempotencyKey)
		if repeated && r.Code == "spent" {
			idempotencyKey, repeated = cryptorand.Text(), false
			continue
		}
		if err != nil || r.status == http.StatusServiceUnavailable || r.Code == "superseded" {
			repeated = true
			continue
		}
		if !slices.Contains([]int{http.StatusOK, http.StatusAccepted, http.StatusConflict, http.StatusGone}, r.status) {
			h.reportOdd(HTTPCaller, r.sent, "node %d answered %s %s with %d %s", h.node+1, method, path, r.status, r.Code)
		}
		r.id, r.repeated = idempotencyKey, repeated
		return r
	}
	return response{}
}

func (h *HTTP) acquire(ctx context.Context, g *judge.Grant, wait, lease time.Duration) response {
	r := response{status: http.StatusAccepted, Wait: wait.Seconds(), id: cryptorand.Text()}
	for r.status == http.StatusAccepted {
		r = h.askAs(ctx, r.id, http.MethodPost, fmt.Sprintf("locks?key=%s&wait=%g&poll=1&lease=%g&share=%d&value=%s",
			g.Key, r.Wait, lease.Seconds(), max(g.Permits, 1), g.Value))
	}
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
	r := h.ask(ctx, http.MethodDelete, "%s&token=%d", g.Key, g.Token)
	switch {
	case r.Repeated: // the lease may have ended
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
	r = h.ask(ctx, http.MethodPut, "%s&token=%d&lease=%g", g.Key, g.Token, lease.Seconds())
	switch r.status {
	case http.StatusOK:
		g.Renewed = r.done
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
	if r.status == http.StatusConflict {
		rule := judge.NewKeyRefused
		if r.Code == "spent" {
			rule = judge.NewKeySpent
		}
		h.Record.Report(rule, HTTPCaller, g.Asked, "node %d answered the POST of %s with 409 %s", h.node+1, g.Key, r.Code)
	}
	return r.status == http.StatusOK && h.release(ctx, g)
}

// cancel ends a grant by its Idempotency-Key.
func (h *HTTP) cancel(ctx context.Context, random *rand.Rand) bool {
	g := h.newGrant(HTTPCaller, random)
	r := h.acquire(ctx, g, wait, lease)
	if r.status != http.StatusOK {
		return false
	}
	g.ReleaseSent = time.Now()
	g.Cancelled = true
	r = h.askAs(ctx, r.id, http.MethodDelete, fmt.Sprintf("acquires?key=%s&share=%d", g.Key, max(g.Permits, 1)))
	if r.status == http.StatusOK {
		g.Released = r.done
	}
	return r.status == http.StatusOK
}

func (h *HTTP) watch(ctx context.Context, random *rand.Rand) bool {
	key := pick(random, lockKeys)
	var token uint64
	for range 2 {
		r := h.ask(ctx, http.MethodGet, "%s&after=%d&wait=%g", key, token, wait.Seconds())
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
