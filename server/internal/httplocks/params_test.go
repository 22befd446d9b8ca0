package httplocks

import (
	"bytes"
	"testing"

	"github.com/stile-lock/stile/protocol"
)

// Whatever is accepted becomes exactly one well-formed line.
func FuzzParams(f *testing.F) {
	f.Add("wait=1.5&lease=1e3&share=0&value=a+%0Ab", "", []byte(nil), "key")
	f.Add("", "application/json", []byte(`{"lease": 0.001, "value": "\u0000~"}`), `"8e03978e-40d5-43e8-bc93-6894a57f9324"`)
	f.Add("wait=0", "application/x-www-form-urlencoded", []byte("share=9999"), "a b")
	f.Fuzz(func(t *testing.T, query, contentType string, body []byte, idempotencyKey string) {
		p, err := parseParams(query, contentType, body, methods["POST"].params)
		nonce, _ := nonceOf([]string{idempotencyKey}, p.share)
		if err != nil {
			return
		}
		line := protocol.AppendRequest(nil, &protocol.Request{
			Op: protocol.OpAcquire, Key: []byte("k"), Wait: p.wait, Lease: p.lease, Nonce: nonce, Share: p.share, Value: p.value,
		})
		var r protocol.Request
		if code := protocol.ParseRequest(line[:len(line)-1], &r); code != 0 || r.Wait != p.wait || r.Lease != p.lease || !bytes.Equal(r.Value, p.value) {
			t.Fatalf("%+v becomes %q: %v", p, line, code)
		}
	})
}
