package httplocks

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"net/http"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/stile-lock/stile/protocol"
)

// methods has the parameters and the work of each method.
var methods = map[string]struct {
	params []string
	do     func(*call)
}{
	http.MethodPost:   {[]string{"wait", "lease", "share", "value"}, (*call).acquire},
	http.MethodPut:    {[]string{"token", "lease"}, (*call).keep},
	http.MethodDelete: {[]string{"token"}, (*call).release},
	http.MethodGet:    {[]string{"after", "wait"}, (*call).who},
}

// call is a request for a key.
type call struct {
	*Server
	params
	w      http.ResponseWriter
	r      *http.Request
	key    []byte
	caller caller
}

type grant struct {
	Token uint64  `json:"token,string"`
	Lease float64 `json:"lease"` // what is left, in seconds
}

type holder struct {
	grant
	Holders  int    `json:"holders"`
	Value    string `json:"value,omitempty"`
	ValueHex string `json:"value_hex,omitempty"` // instead, if it is not valid UTF-8
}

func grantOf(a *protocol.Answer) grant {
	return grant{a.Token, float64(a.Lease.Milliseconds()) / 1000}
}

// repeatWithin is how long an acquire with an Idempotency-Key stays in the queue after its client has
// hung up. A detached waiter would be passed over (SPEC.md 9.6), also between two tries behind a proxy.
const repeatWithin = time.Second

func (c *call) ask(ctx context.Context, r protocol.Request) (*protocol.Answer, *problem) {
	r.Key = c.key
	if r.Op == protocol.OpAcquire && c.nonce != nil {
		return c.lines.ask(ctx, c.caller, r, repeatWithin)
	}
	return c.lines.ask(ctx, c.caller, r, 0)
}

func (c *call) respond(v any, p *problem) (delivered bool) {
	if p != nil {
		p.write(c.w)
		return false
	}
	return writeJSON(c.w, http.StatusOK, "application/json", v)
}

// waitOnTheWire is the wait of the request: here 0 means that it does not wait.
func (c *call) waitOnTheWire() time.Duration {
	if c.wait == 0 {
		return protocol.NoQueue
	}
	return c.wait
}

func (c *call) acquire() {
	ctx, nonce := c.r.Context(), c.nonce
	if nonce == nil {
		nonce = []byte(rand.Text())
	}
	a, p := c.ask(ctx, protocol.Request{Op: protocol.OpAcquire, Wait: c.waitOnTheWire(), Lease: c.lease, Nonce: nonce, Share: c.share, Value: c.value})
	granted := p == nil && a.Op == protocol.OpAcquire
	switch {
	case granted && ctx.Err() == nil && c.respond(grantOf(a), nil):
		return
	case granted:
		p = problemOf(protocol.CodeStopping, "") // or the client has gone, and does not read this
	case p == nil, p.code == protocol.CodeSpent && c.nonce == nil: // an earlier try has timed out
		p = &problem{Title: "Conflict", Status: http.StatusConflict, Code: "timeout", Detail: "others hold the key or wait for it: give a longer wait"}
	case p.code == protocol.CodeBadRequest: // the line is well-formed
		p = problemOf(protocol.CodeUnknownOp, "")
	}
	if p.Status == http.StatusConflict {
		if h, failed := c.holder(protocol.NoQueue); failed == nil {
			p.Holder = &h
		}
	}
	c.respond(nil, p)
	// Nobody else knows this nonce, so nobody could ever ask for the grant or release it.
	if c.nonce == nil && (p.Status == http.StatusServiceUnavailable || p.triedBefore) {
		c.cancel(nonce)
	}
}

// cancelFor is how long the cancel of an acquire is sent again (SPEC.md 13.6).
const cancelFor = 5 * time.Second

func (c *call) cancel(nonce []byte) {
	c.lines.later(func() {
		ctx, cancel := context.WithTimeout(context.Background(), cancelFor)
		defer cancel()
		for ; ctx.Err() == nil; time.Sleep(retryEvery) {
			if _, p := c.ask(ctx, protocol.Request{Op: protocol.OpCancel, Nonce: nonce}); p == nil || p.code == protocol.CodeStopping {
				return
			}
		}
	})
}

func (c *call) keep() {
	a, p := c.ask(c.r.Context(), protocol.Request{Op: protocol.OpKeep, Token: c.token, Lease: c.lease})
	c.respond(grantOf(a), p)
}

func (c *call) release() {
	_, p := c.ask(c.r.Context(), protocol.Request{Op: protocol.OpRelease, Token: c.token})
	c.respond(map[string]string{"token": strconv.FormatUint(c.token, 10)}, p)
}

func (c *call) who() {
	h, p := c.holder(c.waitOnTheWire())
	c.respond(map[string]*holder{"holder": h}, p)
}

// holder returns nil if the key is free.
func (c *call) holder(wait time.Duration) (*holder, *problem) {
	a, p := c.ask(c.r.Context(), protocol.Request{Op: protocol.OpWho, Token: c.token, Wait: wait})
	if p != nil && p.code == protocol.CodeNotHeld {
		return nil, nil
	} else if p != nil {
		return nil, p
	}
	h := &holder{grant: grantOf(a), Holders: a.Holders}
	if value := protocol.AppendUnescaped(nil, a.Value); utf8.Valid(value) {
		h.Value = string(value)
	} else {
		h.ValueHex = hex.EncodeToString(value)
	}
	return h, nil
}
