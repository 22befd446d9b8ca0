package overlap

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
)

// transcript parses events like "0.5 Ann > A door 0 5", with semicolons between them.
func transcript(text string) (events []report.Event) {
	for event := range strings.SplitSeq(text, "; ") {
		f := strings.SplitN(event, " ", 4)
		events = append(events, report.Event{At: suite.Seconds(f[0]), Conn: f[1], Kind: report.Kind(f[2]), Text: f[3]})
	}
	return events
}

func TestProven(t *testing.T) {
	const annHolds = "0 Ann > H 1 suite (the secret) ⏎ A door 0 2; 0.1 Ann < A door 7 2; 0.2 Bob > A door 0 5; "
	for rest, want := range map[string]bool{
		"1.9 Bob < A door 8 5":                                                      true,
		"2 Bob < A door 8 5":                                                        false,
		"1 Bob < A door 7 1":                                                        false,
		"1 Bob < A window 8 5":                                                      false,
		"1 Ann > R door 7; 1.1 Bob < A door 8 5":                                    false,
		"1 Ann > R door 6; 1.1 Bob < A door 8 5":                                    true,
		"1 Bob < A door 8 5; 1.1 Ann > R door 7":                                    true,
		"1 Ann > F door 7 1 =x; 1.1 Bob < A door 8 5":                               false,
		"1 Ann > K door 7 0.1; 1.2 Bob < A door 8 5":                                false,
		"1 Ann > C door n1; 1.1 Bob < A door 8 5":                                   false,
		"1 Cid > A door 0 5 /2; 1.1 Cid < A door 8 5":                               true,
		"1 Ann > 3 times R door 7; 1 Bob < A door 8 5":                              false,
		"1 Ann > K door 7 3; 1.1 Ann < K door 7 3; 3.9 Bob < A door 8 5":            true,
		"1 Ann > K door 7 3; 1.1 Ann < K door 7 3; 4 Bob < A door 8 5":              false,
		"1 Ann > K door 7 3 ⏎ R door 7; 1.1 Ann < K door 7 3; 1.2 Bob < A door 8 5": false,
		"0.3 Cid > A door 0 5; 7.1 Cid < A door 9 5; 7.2 Bob < A door 8 5":          false,
	} {
		if got := Proven(transcript(annHolds + rest)); got != want {
			t.Errorf("%s: got %v", rest, got)
		}
	}
}

func TestShares(t *testing.T) {
	const twoHold = "0 Ann > A door 0 5 /2; 0.1 Ann < A door 7 5; 0.2 Bob > A door 0 5 /2; 0.3 Bob < A door 8 5"
	for rest, want := range map[string]bool{
		"": false,
		"; 1 Cid > A door 0 5 /3; 1.1 Cid < A door 9 5": true,
		"; 1 Cid > A door 0 5 /2; 5.1 Cid < A door 9 5": false,
	} {
		if got := Proven(transcript(twoHold + rest)); got != want {
			t.Errorf("%s: got %v", rest, got)
		}
	}
}

// A correct server hands one key from client to client, while requests and answers are late by any time.
func TestDelaysProveNothing(t *testing.T) {
	for seed := range uint64(2000) {
		dice := rand.New(rand.NewPCG(seed, 0))
		delay := func() time.Duration { return time.Duration(dice.IntN(4)*dice.IntN(1000)) * time.Millisecond }
		var events []report.Event
		add := func(at time.Duration, token int, kind report.Kind, format string, args ...any) {
			events = append(events, report.Event{At: at, Conn: fmt.Sprint(token), Kind: kind, Text: fmt.Sprintf(format, args...)})
		}
		var free time.Duration
		for token := 1; token <= 4; token++ {
			asked := delay()
			add(asked, token, report.Sent, "A door 0 3")
			granted := max(free, asked+delay())
			read := granted + delay()
			add(read, token, report.Received, "A door %d 3", token)
			free = granted + 3*time.Second
			sent := read + delay()
			arrived := sent + delay()
			switch lease := 1 + dice.IntN(4); {
			case dice.IntN(2) == 0:
				add(sent, token, report.Sent, "R door %d", token)
				free = min(free, arrived)
			case arrived < free:
				add(sent, token, report.Sent, "K door %d %d", token, lease)
				add(arrived+delay(), token, report.Received, "K door %d %d", token, lease)
				free = arrived + time.Duration(lease)*time.Second
			}
		}
		slices.SortStableFunc(events, func(a, b report.Event) int { return int(a.At - b.At) })
		if Proven(events) {
			t.Fatalf("seed %d: %v", seed, events)
		}
	}
}
