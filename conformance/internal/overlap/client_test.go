package overlap_test

import (
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/internal/overlap"
	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
)

// clientTranscript reads lines such as "1.5 < A door 0 10". The suite has sent those with >, and JSON is the testee's.
func clientTranscript(text string) (events []report.Event) {
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		fields := strings.SplitN(strings.TrimSpace(line), " ", 3)
		e := report.Event{At: suite.Seconds(fields[0]), Conn: "server 1 #1", Kind: report.Received, Text: fields[2]}
		if fields[1] == ">" {
			e.Kind = report.Sent
		}
		if strings.HasPrefix(e.Text, "{") {
			e.Conn = "testee"
		}
		events = append(events, e)
	}
	return events
}

func TestProvenOfClient(t *testing.T) {
	const (
		asks = `0 > {"id":1,"do":"acquire","key":"door"}
			0 < A door 0 10
			`
		holds = asks + `0 > A door 7 10
			0 < {"id":1,"ok":true,"token":"7","expires_in_ms":9900}
			`
		lostKeep = holds + `1 < K door 7 5
			`
		question = `2 > {"id":9,"do":"lock","lock":1}
			`
	)
	for name, c := range map[string]struct {
		text   string
		proven bool
	}{
		"a reply that is read late": {asks + `0 > A door 7 10
			5 < {"id":1,"ok":true,"token":"7","expires_in_ms":9900}`, false},
		"a count from the answer": {asks + `2 > A door 7 10
			2 < {"id":1,"ok":true,"token":"7","expires_in_ms":9900}`, true},
		"a count from a ping": {asks + `2 < P x
			2 > P x
			2 > A door 7 10
			2 < {"id":1,"ok":true,"token":"7","expires_in_ms":9900}`, false},
		"a lock without a grant": {asks + `0 > T door
			0 < {"id":1,"ok":true,"token":"7"}`, true},
		"an answer in pieces": {asks + `0 > A do
			0 > or 7 10
			0 < {"id":1,"ok":true,"token":"7"}`, false},
		"one grant for two callers": {holds + `1 > {"id":2,"do":"acquire","key":"door"}
			1 < {"id":2,"ok":true,"token":"7"}`, true},
		"a release by the user": {holds + `1 > {"id":2,"do":"release","lock":1}
			1 < R door 7`, false},
		"a release without the user": {holds + `1 < R door 7`, true},
		"a release by a block":       {strings.Replace(holds, "acquire", "enter", 1) + `1 < R door 7`, false},
		"a released grant is handed out": {asks + `0 > A door 7 10
			0 < R door 7
			0 < {"id":1,"ok":true,"token":"7"}`, true},
		"a script grants a token again": {asks + `0 > A door 7 10
			6 < R door 7
			6 < A door 0 10
			6 > A door 7 10
			6 < {"id":1,"ok":true,"token":"7","expires_in_ms":9900}`, false},
		"a late timer": {holds + `11 > {"id":9,"do":"lock","lock":1}
			11 < {"id":9,"ok":true,"held":true,"expires_in_ms":0}`, false},
		"a lost keep lowers the count": {lostKeep + question + `2 < {"id":9,"ok":true,"held":true,"expires_in_ms":3950}`, false},
		"a lost keep doesn't lower it": {lostKeep + question + `2 < {"id":9,"ok":true,"held":true,"expires_in_ms":7900}`, true},
		"a renewal overtakes the question": {holds + question + `3 < K door 7 10
			3 > K door 7 10
			3 < {"id":9,"ok":true,"held":true,"expires_in_ms":9900}`, false},
	} {
		if got := overlap.ProvenOfClient(clientTranscript(c.text)); got != c.proven {
			t.Errorf("%s: proven = %v", name, got)
		}
	}
}
