package httplocks

import (
	"bytes"
	"net"
	"net/http"
	"net/netip"
	"testing"

	"github.com/stile-lock/stile/protocol"
)

// Whatever is accepted becomes exactly one well-formed line.
func FuzzParams(f *testing.F) {
	f.Add("key=k&name=ann&poll=1&wait=1.5&lease=1e3&share=0&value=a+%0Ab", "", []byte(nil), "key")
	f.Add("", "application/json", []byte(`{"key": "k", "wait": null, "lease": 0.001, "value": "\u0000~"}`), `"8e03978e-40d5-43e8-bc93-6894a57f9324"`)
	f.Add("key=k", "multipart/form-data; boundary=b", []byte("--b\r\nContent-Disposition: form-data; name=wait\r\n\r\n1\r\n--b--"), "n")
	f.Add("key=%ff&wait=0", "application/x-www-form-urlencoded", []byte("share=9999"), "a b")
	f.Fuzz(func(t *testing.T, query, contentType string, body []byte, idempotencyKey string) {
		var p params
		if p.parse(methods["POST"].params, query, http.Header{"Content-Type": {contentType}, "Idempotency-Key": {idempotencyKey}}, body) != nil {
			return
		}
		nonce, spare := noncesOf(p.idempotencyKey, p.share)
		if !protocol.ValidNonce(spare) || p.name != "" && !protocol.ValidName([]byte(p.name)) {
			t.Fatalf("%+v has the spare nonce %q", p, spare)
		}
		line := protocol.AppendRequest(nil, &protocol.Request{
			Op: protocol.OpAcquire, Key: p.key, Wait: p.wait, Lease: p.lease, Nonce: nonce, Share: p.share, Value: p.value,
		})
		var r protocol.Request
		if code := protocol.ParseRequest(line[:len(line)-1], &r); code != 0 || r.Wait != p.wait || r.Lease != p.lease || !bytes.Equal(r.Value, p.value) {
			t.Fatalf("%+v becomes %q: %v", p, line, code)
		}
	})
}

// An entry of X-Forwarded-For becomes a part of a hello.
func FuzzForwarded(f *testing.F) {
	for _, entry := range []string{"10.0.0.7", "10.0.0.7:80", "[fd00::1]", "[fe80::1%a b]:80", "::ffff:10.0.0.7", "unknown"} {
		f.Add(entry)
	}
	f.Fuzz(func(t *testing.T, entry string) {
		from, ok := parseForwarded(entry)
		if ok && (from.Addr() == netip.Addr{} || !protocol.ValidName([]byte(nameOf(net.TCPAddrFromAddrPort(from))))) {
			t.Fatalf("%q is read as %v", entry, from)
		}
	})
}
