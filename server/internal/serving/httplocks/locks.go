package httplocks

import (
	"cmp"
	"context"
	"encoding/hex"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/stile-lock/stile/protocol"
)

// method has the parameters of a method beside key and name, and its work.
type method struct {
	params []string
	do     func(*call)
	// holders: only a caller that has a lock or a place in a queue uses it. No limit of this server refuses it.
	holders bool
}

// withdrawal is DELETE at acquiresPath.
var withdrawal = method{params: []string{"share"}, do: (*call).withdraw, holders: true}

// methods are those at locksPath.
var methods = map[string]method{
	http.MethodPost:   {params: []string{"wait", "lease", "share", "value", "poll"}, do: (*call).acquire},
	http.MethodPut:    {params: []string{"token", "lease"}, do: (*call).keep, holders: true},
	http.MethodDelete: {params: []string{"token"}, do: (*call).release, holders: true},
	http.MethodGet:    {params: []string{"after", "wait"}, do: (*call).who},
	http.MethodHead:   {params: []string{"after", "wait"}, do: (*call).who},
}

// call is a request for a key.
type call struct {
	*Server
	params
	w        http.ResponseWriter
	r        *http.Request
	received time.Time
	caller   caller

	byCertificate *certified // nil if it has a secret, or needs none
}

// subject names the key in a response.
type subject struct {
	Key    string `json:"key,omitempty"`
	KeyHex string `json:"key_hex,omitempty"` // instead, if it is not valid UTF-8
}

func (c *call) subject() (s subject) {
	if protocol.ValidKey(c.key) {
		s.Key, s.KeyHex = textOrHex(c.key)
	}
	return s
}

func textOrHex(b []byte) (text, hexadecimal string) {
	if utf8.Valid(b) {
		return string(b), ""
	}
	return "", hex.EncodeToString(b)
}

// grant is the response to POST and PUT. Scripts cut the token out, so it stays the first field.
type grant struct {
	Token   uint64  `json:"token,string"`
	Lease   float64 `json:"lease"`    // what is left
	SafeFor float64 `json:"safe_for"` // from the caller's sending of the request
	subject
}

type holder struct {
	Token    uint64  `json:"token,string"`
	Lease    float64 `json:"lease"`
	Holders  int     `json:"holders"`
	Value    string  `json:"value,omitempty"`
	ValueHex string  `json:"value_hex,omitempty"` // instead, if it is not valid UTF-8
	*Holding         // nil if the answer lacks these optional fields
}

// Holding has the fields of SPEC.md 4.9.
type Holding struct {
	By      string  `json:"by,omitempty"`
	HeldFor float64 `json:"held_for"`
	Waiting int     `json:"waiting"`

	text string
}

func seconds(d time.Duration) float64 { return float64(d.Milliseconds()) / 1000 }

// grantOf returns the grant in an answer, of which lease is left now.
func (c *call) grantOf(a *answer, lease time.Duration) grant {
	safeFor := a.from.Sub(c.received) + a.Lease
	safeFor -= safeFor / 100 // the caller's clock may run 1 % slower than the nodes' (SPEC.md 7.4)
	return grant{a.Token, seconds(lease), seconds(safeFor), c.subject()}
}

func (c *call) ask(ctx context.Context, r protocol.Request) (answer, *problem) {
	r.Key = c.key
	return c.pool.ask(ctx, c.caller, r, 0)
}

// waiting returns the context of a request that may wait. It ends when the caller hangs up or loses its account, or the
// server stops. A request whose wait ends within repeatWithin is finished first. Its wait could end before the caller has
// repeated it at another node, which would spend the Idempotency-Key although the key was free (SPEC.md 6.6).
func (c *call) waiting() (ctx context.Context, end func()) {
	ctx, cancelWith := context.WithCancelCause(c.r.Context())
	cancel := func() { cancelWith(nil) }
	if c.wait == 0 {
		return ctx, cancel
	}
	if c.byCertificate != nil {
		go c.watchCertificate(ctx, cancelWith)
	}
	stop := context.AfterFunc(c.pool.running, func() {
		left := c.wait - time.Since(c.received)
		if left > repeatWithin {
			cancel()
		}
	})
	return ctx, func() {
		stop()
		cancel()
	}
}

func (c *call) respond(v any) (delivered bool) {
	return writeJSON(c.w, http.StatusOK, "application/json", v)
}

// halfClosed is for a caller that looks as if it had hung up, but still reads, as nc -N and socat do.
const halfClosed = "the caller has closed its sending side of the connection, which counts as a hang-up: keep the connection open until the response has arrived"

func (c *call) fail(p *problem) {
	unserved := p.code == protocol.CodeStopping || p.code == protocol.CodeNoActive
	endsAtHangUp := c.r.Method != http.MethodDelete && c.r.URL.Path != readyPath
	if unserved && endsAtHangUp && !c.isAwaited() {
		p.Detail = halfClosed
	}
	p.subject = c.subject()
	p.write(c.w)
}

// recent returns the age up to which an answer's lease is reported as it is: callers compare it with the
// lease that they have asked for. Only safe_for is exact. An answer on a connection that has not been
// silent is at most 1.2 s old (SPEC.md 13.3).
func recent(lease time.Duration) time.Duration {
	return min(max(lease/6, 100*time.Millisecond), 1200*time.Millisecond)
}

// keep renews once more if the answer is not recent, and then takes the age off.
func (c *call) keep() {
	for again := false; ; again = true {
		a, p := c.ask(c.r.Context(), protocol.Request{Op: protocol.OpKeep, Token: c.token, Lease: c.lease})
		age := time.Since(a.from)
		switch {
		case p != nil:
			c.fail(p)
		case age <= recent(a.Lease):
			c.respond(c.grantOf(&a, a.Lease))
		case !again:
			continue
		case age < a.Lease:
			c.respond(c.grantOf(&a, a.Lease-age))
		default:
			c.fail(problemOf(protocol.CodeNoActive, tooSlow))
		}
		return
	}
}

const tooSlow = "the active node's answers take longer than the lease: try again at any node, or ask for a longer lease"

// release goes on after the caller has hung up, and takes not-held for the work of its own earlier copy
// unless this node knew that the lock had ended before (SPEC.md 13.12).
func (c *call) release() {
	ended := c.cfg.Node.Ended(c.key, c.token)
	a, p := c.ask(context.WithoutCancel(c.r.Context()), protocol.Request{Op: protocol.OpRelease, Token: c.token})
	byEarlierCopy := a.Code == protocol.CodeNotHeld && a.repeated && !ended
	if p != nil && !byEarlierCopy {
		c.fail(p)
		return
	}
	c.respond(struct {
		Token    uint64 `json:"token,string"`
		Repeated bool   `json:"repeated,omitempty"`
		subject
	}{c.token, byEarlierCopy, c.subject()})
}

func (c *call) who() {
	ctx, end := c.waiting()
	defer end()
	h, p := c.holder(ctx, cmp.Or(c.wait, protocol.NoQueue))
	if p != nil {
		c.fail(unlessRevoked(ctx, p))
		return
	}
	c.respond(struct {
		Holder *holder `json:"holder"`
		subject
	}{h, c.subject()})
}

// holder returns nil if the key is free.
func (c *call) holder(ctx context.Context, wait time.Duration) (*holder, *problem) {
	a, p := c.ask(ctx, protocol.Request{Op: protocol.OpWho, Token: c.token, Wait: wait})
	if p != nil && p.code == protocol.CodeNotHeld {
		return nil, nil
	} else if p != nil {
		return nil, p
	}
	h := &holder{Token: a.Token, Lease: seconds(a.Lease), Holders: a.Holders}
	h.Value, h.ValueHex = textOrHex(protocol.AppendUnescaped(nil, a.Value))
	if more, ok := protocol.ParseHolding(a.line); ok {
		h.Holding = &Holding{more.By, seconds(more.HeldFor), more.Waiting, more.String()}
	}
	return h, nil
}
