package table_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/internal/table"
	"github.com/stile-lock/stile/protocol"
)

func parsed(t *testing.T, line string) (r protocol.Request) {
	t.Helper()
	code := protocol.ParseRequest([]byte(line), &r)
	if code != 0 {
		t.Fatalf("%s: %v", line, code)
	}
	return r
}

// A line is "CONNECTION > request", "CONNECTION < answer", "CONNECTION moved request", "CONNECTION leaves" or "at SECONDS".
func TestSessions(t *testing.T) {
	for name, text := range map[string]string{
		"first come, first served": `1 > A door 0 10 | 1 < A door 1 10 | 2 > A door 0 5 | 3 > A door 0 500
			| 1 > R door 1 | 1 < R door 1 | 2 < A door 2 5 | at 5 | 3 < A door 3 100 | 2 > K door 2 5 | 2 < E K door not-held`,
		"a wait ends before a lease": `1 > A door 0 10 | 1 < A door 1 10 | 2 > A door 10 5 | 3 > A door -1 5 | 3 < T door | at 10 | 2 < T door`,
		"a keep may shorten":         `1 > A door 0 10 | 1 < A door 1 10 | 1 > K door 1 2 | 1 < K door 1 2 | at 2 | 1 > W door | 1 < E W door not-held`,
		"held back":                  `1 > A door 0 10 | 1 < A door 1 10 | 2 > A door 0 5 | 2 > A door -1 5 | 2 moved A door 0 5 | at 10 | 2 < A door 2 5 | 2 < T door | 2 < M A door host:1`,
		"a grant is held back": `1 > A door 0 10 nonce-number-one | 1 < A door 1 10 | 2 > A door 0 5 | 2 > A door 0 10 nonce-number-one
			| at 10 | 2 < A door 2 5 | 2 < A door 1 0`,
		"nonces": `1 > A door 0 10 nonce-number-one | 1 < A door 1 10 | 1 > A door 0 10 nonce-number-two | 2 > A door 0 7 nonce-number-two
			| 1 < E A door superseded | at 4 | 3 > A door 0 10 nonce-number-one | 3 < A door 1 6
			| 3 > C door nonce-number-one | 3 < C door nonce-number-one | 2 < A door 2 7 | 3 > A door 0 10 nonce-number-one | 3 < E A door spent`,
		"a cancel overtakes": `1 > C door nonce-number-one | 1 < C door nonce-number-one | 2 > A door 0 10 nonce-number-one | 2 < E A door spent`,
		"a redirected waiter may ask again": `1 > A door 0 10 | 1 < A door 1 10 | 2 > A door 0 5 nonce-number-one | 2 leaves | 2 < M A door host:1
			| at 10 | 3 > A door 0 5 nonce-number-one | 3 < A door 2 5`,
		"permits": `1 > A pool 0 10 /2 | 1 < A pool 1 10 | 2 > A pool 0 10 /0 | 2 < A pool 2 10 | 3 > A pool -1 10 /0 | 3 < T pool | 3 > W pool | 3 < W pool 1 10 2`,
		"a record": `1 > A door 0 10 nonce-number-one | 1 < A door 1 10 | 1 > F door 1 20 =done | 1 < F door 1 20 | 1 > K door 1 5 | 1 < E K door not-held
			| 1 > C door nonce-number-one | 1 < C door nonce-number-one | 1 > W door | 1 < W door 1 20 1 =done`,
	} {
		var locks table.Table
		var got []string
		var want []string
		for line := range strings.SplitSeq(text, "|") {
			line = strings.TrimSpace(line)
			want = append(want, line)
			words := strings.SplitN(line, " ", 3)
			from := table.Connection(line[0] - '0')
			switch words[1] {
			case "<":
				continue
			case ">":
				locks.Serve(from, parsed(t, words[2]))
			case "moved":
				locks.Refuse(from, parsed(t, words[2]), "host:1")
			case "leaves":
				locks.RefuseWaiters(from, "host:1")
			default:
				now, _ := time.ParseDuration(words[1] + "s")
				locks.Advance(now)
			}
			got = append(got, line)
			for _, a := range locks.Answers() {
				got = append(got, strings.TrimSpace(fmt.Sprintf("%d < %s", a.To, a.Line)))
			}
		}
		if strings.Join(got, "\n") != strings.Join(want, "\n") {
			t.Errorf("%s:\n%s", name, strings.Join(got, "\n"))
		}
	}
}

func TestRandomRequestsAreAnsweredOnceAndLeasesDoNotOverlap(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		var locks table.Table
		var now, heldUntil time.Duration
		var holder uint64
		unanswered := map[table.Connection]int{}
		check := func() {
			for _, answer := range locks.Answers() {
				unanswered[answer.To]--
				var a protocol.Answer
				err := protocol.ParseAnswer(answer.Line[:len(answer.Line)-1], &a)
				if err != nil {
					t.Fatalf("seed %d: %q: %v", seed, answer.Line, err)
				}
				isAnother := a.Op == 'A' && a.Lease > 0 && a.Token != holder
				if isAnother && (now < heldUntil || a.Token < holder) {
					t.Fatalf("seed %d: %q at %v, while %d is held until %v", seed, answer.Line, now, holder, heldUntil)
				}
				if isAnother || a.Op == 'K' || a.Op == 'R' {
					holder, heldUntil = a.Token, now+a.Lease
				}
			}
		}
		for range 300 {
			from := table.Connection(random.IntN(3))
			lease := 1 + random.IntN(3)
			request := parsed(t, []string{
				fmt.Sprintf("A door %d %d", random.IntN(4)-1, lease),
				fmt.Sprintf("A door %d %d nonce-number-%03d", random.IntN(4)-1, lease, random.IntN(100)),
				fmt.Sprintf("K door %d %d", max(holder, 1), lease),
				fmt.Sprintf("R door %d", max(holder, 1)),
			}[random.IntN(4)])
			unanswered[from]++
			switch random.IntN(10) {
			case 0:
				locks.Refuse(from, request, "")
				locks.RefuseWaiters(from, "")
			default:
				locks.Serve(from, request)
			}
			check()
			now += time.Duration(random.IntN(500)) * time.Millisecond
			locks.Advance(now)
			check()
		}
		for range 300 {
			now += table.MaxLease
			locks.Advance(now)
			check()
		}
		for c, count := range unanswered {
			if count != 0 {
				t.Errorf("seed %d: connection %d is owed %d answers", seed, c, count)
			}
		}
	}
}
