package httplocks

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"

	"github.com/stile-lock/stile/protocol"
)

const (
	maxIdempotencyKey = 255
	// lookAt is how many holders and waiters of a key are searched for the numbers of their shares.
	lookAt = 256
)

// parseIdempotencyKey returns nil if the request has none.
func parseIdempotencyKey(header []string) ([]byte, error) {
	if len(header) == 0 {
		return nil, nil
	}
	key := []byte(header[0])
	if last := len(key) - 1; last > 1 && key[0] == '"' && key[last] == '"' {
		key = key[1:last]
	}
	if len(header) > 1 || len(key) == 0 || len(key) > maxIdempotencyKey {
		return nil, fmt.Errorf("want one Idempotency-Key of 1 to %d bytes, such as a random UUID", maxIdempotencyKey)
	}
	return key, nil
}

// noncesOf returns the nonce for an Idempotency-Key: itself if it is one, else a hash. A UUID is too long
// for the line protocol. Each share has its own nonces, so that a writer never gets the grant of a reader.
// Nodes of all releases must agree on the nonce.
//
// An acquire goes on with the spare if a failover has spent its nonce.
func noncesOf(key []byte, share uint16) (nonce, spare []byte) {
	switch { // no header has a line break
	case share > 1:
		nonce = hashed(fmt.Appendf(nil, "%d\n%s", share, key))
	case protocol.ValidNonce(key):
		nonce = key
	default:
		nonce = hashed(key)
	}
	return nonce, hashed(fmt.Appendf(nil, "spare\n%s", nonce))
}

func hashed(text []byte) []byte {
	sum := sha256.Sum256(text)
	return base64.RawURLEncoding.AppendEncode(nil, sum[:24])
}

func reused(what string) *problem {
	return newProblem(http.StatusUnprocessableEntity, protocol.CodeBadRequest,
		"an acquire of this key with this Idempotency-Key has another "+what+": give each acquire a new random Idempotency-Key, and repeat it unchanged")
}

// ifAllowed returns a problem that was found in this node's table, unless the caller has no right to the key:
// such a caller learns nothing of its state (SPEC.md 10.5). The cancel of a new nonce changes nothing.
func (c *call) ifAllowed(ctx context.Context, found *problem) *problem {
	_, refused := c.ask(ctx, protocol.Request{Op: protocol.OpCancel, Nonce: []byte(rand.Text())})
	return cmp.Or(refused, found)
}

// otherShare refuses an Idempotency-Key that this node knows with another share. If it does not know yet,
// the request is an acquire of its own.
func (c *call) otherShare() *problem {
	for _, share := range c.cfg.Node.Shares(c.key, lookAt) {
		if max(share, 1) == max(c.share, 1) {
			continue
		}
		nonce, spare := noncesOf(c.idempotencyKey, share)
		_, live := c.cfg.Node.Asked(c.key, nonce)
		_, replaced := c.cfg.Node.Asked(c.key, spare)
		if live || replaced {
			return reused("share")
		}
	}
	return nil
}

// otherValue refuses an Idempotency-Key that this node knows with another value.
func (q *acquire) otherValue() (p *problem, known bool) {
	value, known := q.cfg.Node.Asked(q.key, q.nonce)
	if known && value != q.unescaped() {
		return reused("value"), true
	}
	return nil, known
}

func (q *acquire) unescaped() string { return string(protocol.AppendUnescaped(nil, q.value)) }

func (q *acquire) hasValueOf(h *holder) bool {
	text, hexadecimal := textOrHex([]byte(q.unescaped()))
	return h.Value == text && h.ValueHex == hexadecimal
}

// othersGrant refuses a grant that was made for an earlier request with another value. The protocol repeats
// a grant whatever the value (SPEC.md 9.5), and a standby may not have the grant yet.
func (q *acquire) othersGrant(ctx context.Context, a *answer) *problem {
	isNew := a.Lease == q.lease // a repeated grant has less
	if q.idempotencyKey == nil || isNew {
		return nil
	}
	p, known := q.otherValue()
	if known {
		return p
	}
	h, _ := q.holder(ctx, protocol.NoQueue) // a cluster that can't tell has no values
	if h != nil && h.Token == a.Token && !q.hasValueOf(h) {
		return reused("value")
	}
	return nil
}

// withdraw ends the acquire with the request's Idempotency-Key, whatever has become of it (SPEC.md 4.4).
func (c *call) withdraw() {
	ctx := context.WithoutCancel(c.r.Context())
	nonce, spare := noncesOf(c.idempotencyKey, c.share)
	p := c.otherShare()
	if p != nil {
		p = c.ifAllowed(ctx, p)
	}
	// The spare goes first: a POST that is under way may move on to it when its nonce is spent.
	for _, n := range [][]byte{spare, nonce} {
		if p == nil {
			_, p = c.ask(ctx, protocol.Request{Op: protocol.OpCancel, Nonce: n})
		}
	}
	if p != nil {
		c.fail(p)
		return
	}
	c.respond(struct {
		Cancelled bool `json:"cancelled"`
		subject
	}{true, c.subject()})
}
