package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/serving/httplocks"
)

// caller sends each request once, without an Idempotency-Key. So whatever the suite sees is the work of
// the HTTP server.
type caller struct {
	url  string
	node *node
}

type lock struct {
	key, token string
	ends       time.Time
}

type response struct {
	Token, Code, Detail string
	SafeFor             float64 `json:"safe_for"`
	Repeated            bool
	Holder              *struct {
		Token, Value string
		ValueHex     string `json:"value_hex"`
		Lease        float64
		Holders      int
	}

	ends time.Time
}

func (h *caller) dial(c *command) reply {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return reply{"failed": err.Error()}
	}
	h.node = newNode(c.Addrs, c.Secret)
	server := httplocks.New(httplocks.Config{
		Node: h.node, MaxConnections: 10_000, Named: func(string) bool { return false }, Log: slog.Default(),
		Unready: func() (protocol.Code, string) { return 0, "" },
	})
	go func() { _ = server.Serve(l, nil) }() // until the process ends
	h.url = "http://" + l.Addr().String() + "/v1/locks?"
	return reply{"ok": true}
}

// send returns the response, and the reply to the suite unless the status is 200.
func (h *caller) send(ctx context.Context, method string, params url.Values) (r response, failed reply) {
	sent := time.Now()
	request, err := http.NewRequestWithContext(ctx, method, h.url+params.Encode(), nil)
	if err != nil {
		return r, reply{"failed": err.Error()}
	}
	got, err := http.DefaultClient.Do(request)
	if err == nil {
		defer func() { _ = got.Body.Close() }()
		err = json.NewDecoder(got.Body).Decode(&r)
	}
	r.ends = sent.Add(time.Duration(r.SafeFor * float64(time.Second)))
	switch {
	case ctx.Err() != nil:
		return r, reply{"error": "cancelled", "outcome": "maybe"}
	case err != nil:
		return r, reply{"failed": err.Error()}
	case got.StatusCode == http.StatusOK:
		return r, nil
	}
	kinds := map[string]string{
		"timeout": "timeout", "not-held": "not_held", "no-active": "no_active", "unknown-op": "unsupported",
		"bad-key": "bad_argument", "bad-request": "bad_argument",
	}
	if method == http.MethodDelete {
		kinds["no-active"] = "undelivered"
	} else if h.node.reachesNone() {
		kinds["no-active"] = "no_connection"
	}
	failed = reply{"error": "refused", "code": r.Code, "outcome": "no", "text": r.Detail}
	if kind, known := kinds[r.Code]; known {
		failed["error"] = kind
	}
	if got.StatusCode == http.StatusServiceUnavailable || r.Code == "superseded" {
		failed["outcome"] = "maybe"
	}
	return r, failed
}

func setSeconds(params url.Values, name string, ms int64) {
	params.Set(name, fmt.Sprint(float64(ms)/1000))
}

func (h *caller) acquire(ctx context.Context, c *command) (lock, reply) {
	params := url.Values{"key": {c.Key}}
	switch c.WaitMS {
	case -1:
	case 0:
		params.Set("wait", "999999999") // HTTP has no wait without a limit
	default:
		setSeconds(params, "wait", c.WaitMS)
	}
	if c.LeaseMS != 0 {
		setSeconds(params, "lease", c.LeaseMS)
	}
	if c.Share != nil {
		params.Set("share", fmt.Sprint(*c.Share))
	}
	value, err := hex.DecodeString(c.Value)
	if err != nil {
		return lock{}, reply{"failed": err.Error()}
	}
	params.Set("value", string(value))
	r, failed := h.send(ctx, http.MethodPost, params)
	if failed != nil {
		return lock{}, failed
	}
	l := lock{c.Key, r.Token, r.ends}
	return l, l.state()
}

func (l lock) state() reply {
	left := max(time.Until(l.ends), 0)
	return reply{"ok": true, "token": l.token, "held": left > 0, "expires_in_ms": left.Seconds() * 1000}
}

func (h *caller) keep(ctx context.Context, l lock, c *command) (lock, reply) {
	params := url.Values{"key": {l.key}, "token": {l.token}}
	setSeconds(params, "lease", c.LeaseMS)
	r, failed := h.send(ctx, http.MethodPut, params)
	if failed != nil {
		if r.Code == "not-held" {
			l.ends = time.Now()
		}
		return l, failed
	}
	l.ends = r.ends
	return l, l.state()
}

func (h *caller) release(ctx context.Context, l lock) reply {
	r, failed := h.send(ctx, http.MethodDelete, url.Values{"key": {l.key}, "token": {l.token}})
	switch {
	case failed != nil:
		return failed
	case r.Repeated && time.Now().After(l.ends):
		return reply{"error": "not_held", "outcome": "maybe"}
	}
	return reply{"ok": true}
}

func (h *caller) holder(ctx context.Context, key string) reply {
	r, failed := h.send(ctx, http.MethodGet, url.Values{"key": {key}})
	if failed != nil {
		return failed
	} else if r.Holder == nil {
		return reply{"ok": true, "held": false}
	}
	return reply{
		"ok": true, "held": true, "token": r.Holder.Token, "holders": r.Holder.Holders, "expires_in_ms": r.Holder.Lease * 1000,
		"value": hex.EncodeToString([]byte(r.Holder.Value)) + r.Holder.ValueHex,
	}
}
