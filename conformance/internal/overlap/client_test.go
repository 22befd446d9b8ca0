package overlap_test

import (
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/internal/overlap"
	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
)

// clientTranscript reads lines such as "1.5 < A door 0 10". The suite has sent those with >, and JSON is the testee's.
// #2< and #2> are on a second connection.
func clientTranscript(text string) (events []report.Event) {
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		fields := strings.SplitN(strings.TrimSpace(line), " ", 3)
		e := report.Event{At: suite.Seconds(fields[0]), Conn: "server 1 #1", Kind: report.Received, Text: fields[2]}
		if strings.HasSuffix(fields[1], ">") {
			e.Kind = report.Sent
		}
		if strings.HasPrefix(fields[1], "#2") {
			e.Conn = "server 1 #2"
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

func TestFindingsOfMixedCalls(t *testing.T) {
	const (
		holds = `0 > {"id":1,"do":"acquire","key":"door"}
			0 < A door 0 60 nonce-number-one
			0 > A door 7 60
			0 < {"id":1,"ok":true,"token":"7","expires_in_ms":59400}
			`
		countsInFull = `5 > {"id":9,"do":"lock","lock":1}
			5 < {"id":9,"ok":true,"held":true,"expires_in_ms":50000}`
		detached = holds + `1 > {"id":2,"do":"detach","lock":1}
			1 < {"id":2,"ok":true}
			`
		resumedTwice = detached + `2 > {"id":3,"do":"resume","key":"door","token":"7"}
			2 < {"id":3,"ok":true,"token":"7"}
			2 > {"id":4,"do":"resume","key":"door","token":"7"}
			2 < {"id":4,"ok":true,"token":"7"}
			3 > {"id":5,"do":"lock","lock":4}
			3 < {"id":5,"ok":true,"held":true,"expires_in_ms":1000}
			3 > {"id":6,"do":"lock","lock":3}
			`
		asksLate = `61 > {"id":8,"do":"lock","lock":1}
			61 < {"id":8,"ok":true,"held":false}
			`
		asksLater = `63 > {"id":9,"do":"lock","lock":1}
			63 < {"id":9,"ok":true,"held":false}`
		hasFirstKey = `0 > {"id":1,"do":"acquire_all","keys":["door","gate"]}
			0 < A door 0 2
			0 > A door 7 2
			0 < A gate 0 2
			`
		getsSecondKey = `3 < P x
			3 > P x
			3 > A gate 8 2
			3 < {"id":1,"ok":true}`
	)
	for name, c := range map[string]struct{ text, want string }{
		"a refused keep takes nothing": {holds + `1 < K door 7 5
			1 > M K door host:1
			` + countsInFull, ""},
		"a refusal doesn't undo a lost keep": {holds + `1 #2< K door 7 5
			2 < K door 7 5
			2 > M K door host:1
			` + countsInFull, "proven: the client to count on no more"},
		"a lost keep caps a later one": {holds + `1 #2< K door 7 20
			2 < K door 7 60
			2 > K door 7 60
			` + countsInFull, "proven: the client to count on no more"},
		"an answered keep caps nothing": {holds + `1 #2< K door 7 20
			1 #2> K door 7 20
			2 < K door 7 60
			2 > K door 7 60
			` + countsInFull, ""},
		"a late answer to an earlier keep": {holds + `1 #2< K door 7 60
			2 < K door 7 20
			2 > K door 7 20
			3 #2> K door 7 60
			` + countsInFull, "proven: the client to count on no more"},
		"a cancel ends a lock":         {holds + `1 < C door nonce-number-one`, "proven: only its user to release"},
		"a barrier ends none":          {holds + `1 < C door nonce-number-two`, ""},
		"a lock that others may share": {strings.Replace(holds, "-one", "-one /2", 1), "proven: a grant that admits no more"},
		"a detached lock is released": {detached + `2 > {"id":3,"do":"release","lock":1}
			2 < R door 7`, "proven: only its user to release"},
		"a second resume takes over": {resumedTwice + `3 < {"id":6,"ok":true,"held":false}
			4 > {"id":7,"do":"release","lock":4}
			4 < R door 7`, ""},
		"both resumes hold":                   {resumedTwice + `3 < {"id":6,"ok":true,"held":true,"expires_in_ms":1000}`, "proven: each grant to have one user"},
		"a stalled client":                    {holds + asksLater, ""},
		"the user is told":                    {holds + asksLate + `62 < {"event":"lost","lock":1}` + "\n" + asksLater, ""},
		"a lock that comes with no time left": {strings.Replace(holds, "59400", "0", 1) + asksLate + asksLater, ""},
		"the user is not":                     {holds + asksLate + asksLater, "the user to be told"},
		"the first key is renewed": {hasFirstKey + `1.5 < K door 7 2
			1.5 > K door 7 2
			` + getsSecondKey, ""},
		"the first key is lost": {hasFirstKey + getsSecondKey, "a call for several keys"},
	} {
		got := ""
		switch f := overlap.OfClient(clientTranscript(c.text)); {
		case f != nil && f.IsProven:
			got = "proven: " + f.Expected
		case f != nil:
			got = f.Expected
		}
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: found %q, want %q", name, got, c.want)
		}
	}
}

func TestAProofHasOnlyTheLinesOfItsKey(t *testing.T) {
	events := clientTranscript(`0 > {"id":1,"do":"acquire","key":"door"}
		0 > {"id":2,"do":"acquire","key":"gate"}
		0 < A door 0 60
		0 < A gate 0 60
		0 > A door 7 60
		0 < {"id":1,"ok":true,"token":"7"}
		1 > {"id":3,"do":"lock","lock":1}
		1 < {"id":3,"ok":true,"held":true,"expires_in_ms":1000}
		2 > {"id":4,"do":"lock","lock":1}
		2 < {"id":4,"ok":true,"held":true,"expires_in_ms":60000}
		3 < R door 7`)
	const want = `
      0.000 testee> {"id":1,"do":"acquire","key":"door"}
      0.000 server 1 #1< A door 0 60
      0.000 server 1 #1> A door 7 60
      0.000 testee< {"id":1,"ok":true,"token":"7"}
      2.000 testee> {"id":4,"do":"lock","lock":1}
      2.000 testee< {"id":4,"ok":true,"held":true,"expires_in_ms":60000}`
	got := overlap.OfClient(events).Proof(events)
	if got != want {
		t.Error(got)
	}
}
