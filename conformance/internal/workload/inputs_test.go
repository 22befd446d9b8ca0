package workload

import (
	"fmt"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

func TestInputsFillTheGrammar(t *testing.T) {
	w := &suite.World{Prefix: "conformance/abcdef/1/", Seed: 7, Target: suite.Target{Has: map[string]bool{"value": true, "resume": true}}}
	l := &Workload{Options: Options{Lease: time.Minute, AnyLease: true}, w: w}
	inKeys, inValues, leases := map[byte]bool{}, map[byte]bool{}, map[time.Duration]bool{}
	longestKey, longestValue, longestNonce := 0, 0, 0
	for i := range 2000 {
		r := l.described([]history.Request{l.acquire(fmt.Sprint("held/", i), long)})[0]
		line := r.Line()
		var parsed protocol.Request
		code := protocol.ParseRequest(line[:len(line)-1], &parsed)
		if code != 0 || len(line) > protocol.MaxLine || parsed.Lease != r.Lease || r.Lease != 0 && r.Lease < l.Lease {
			t.Fatalf("%q: %v", line, code)
		}
		for _, b := range []byte(r.Key) {
			inKeys[b] = true
		}
		for _, b := range []byte(r.Value) {
			inValues[b] = true
		}
		leases[r.Lease] = true
		longestKey, longestValue, longestNonce = max(longestKey, len(r.Key)), max(longestValue, len(r.Value)), max(longestNonce, len(r.Nonce))
	}
	if len(inKeys) != 256-34 || len(inValues) != 256 || !leases[0] || !leases[protocol.MaxSeconds] {
		t.Errorf("keys have %d different bytes, values %d, and there are %d leases", len(inKeys), len(inValues), len(leases))
	}
	if longestKey != protocol.MaxKey || longestValue != protocol.MaxValue || longestNonce != protocol.MaxNonce {
		t.Errorf("the longest key has %d bytes, the longest value %d, and the longest nonce %d", longestKey, longestValue, longestNonce)
	}
}
