package history

import (
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

func TestACorrectServerHasNoFinding(t *testing.T) {
	for seed := range uint64(60) {
		f := simulate(seed, seed%2 == 0, noMistake).Check()
		if f != nil {
			t.Errorf("seed %d: expected %s, seen %s", seed, f.Rule, f.Seen)
		}
	}
}

func TestAQuorumMayLoseNothing(t *testing.T) {
	for seed := range uint64(10) {
		h := simulate(seed, false, noMistake)
		h.Quorum = true
		if h.Check() != nil {
			return
		}
	}
	t.Error("the losses of priority failover pass as those of a quorum")
}

func TestMistakesAreFound(t *testing.T) {
	const seeds = 6
	for m, rules := range map[mistake][]Rule{
		oldTimer: {OneHolder}, keepIgnored: {OneHolder, StaysHeld}, waiterNotCopied: {OneHolder, StaysHeld}, permitTooMany: {OneHolder},
		tokensStartAgain: {OneHolder, TokensRise}, keepRefused: {StaysHeld}, releaseIgnored: {BecomesFree, ReachesWaiter}, noTimer: {ReachesWaiter},
	} {
		found := 0
		for seed := range uint64(seeds) {
			f := simulate(seed, seed%2 == 0, m).Check()
			if f == nil {
				continue
			}
			found++
			otherKey := slices.ContainsFunc(f.Proof, func(c *Call) bool { return c.Key != f.Proof[0].Key })
			if !slices.Contains(rules, f.Rule) || len(f.Proof) > 8 || otherKey && f.Rule != TokensRise {
				t.Errorf("%s, seed %d: expected %s, seen %s, with %d calls", m, seed, f.Rule, f.Seen, len(f.Proof))
			}
		}
		if found < seeds/2 {
			t.Errorf("%s: found with %d of %d seeds", m, found, seeds)
		}
	}
}

// call makes an answered call of the key door at node 0. Its times are seconds.
func call(sent, ended float64, r Request, a Answer) *Call {
	r.Key = "door"
	return &Call{Request: r, Answer: a, Sent: seconds(sent), Ended: seconds(ended), Left: Never}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func granted(sent, ended float64, token uint64, lease float64) *Call {
	return call(sent, ended, Request{Op: 'A', Lease: seconds(lease)}, Answer{Op: 'A', Token: token, Lease: seconds(lease)})
}

func at(node int, c *Call) *Call {
	c.Node = node
	return c
}

// The model has no pauses, nonces or values. Here node 0 is paused from 10 s to 13 s.
func TestHistories(t *testing.T) {
	release := func(sent float64) *Call {
		return at(1, call(sent, sent, Request{Op: 'R', Token: 1}, Answer{Op: 'R', Token: 1}))
	}
	refused := func(sent float64) *Call {
		return call(sent, sent, Request{Op: 'A', Wait: protocol.NoQueue}, Answer{Op: 'T'})
	}
	repeated := func(a Answer) *Call { return call(1, 1, Request{Op: 'A', Token: 1, Nonce: "n"}, a) }
	asked := func(value string) *Call {
		return call(1, 1, Request{Op: 'W', Token: 1, Value: "v"}, Answer{Op: 'W', Token: 1, Value: value})
	}
	lateKeep := call(20, 20, Request{Op: 'K', Token: 1, Lease: time.Minute}, Answer{Op: 'K', Token: 1, Lease: time.Minute})
	permits := func(third float64) []*Call {
		calls := []*Call{granted(1, 1, 1, 60), granted(2, 2, 2, 60), granted(third, third, 3, 60)}
		for _, c := range calls {
			c.Node, c.Share = 1, 2
		}
		return calls
	}
	for name, c := range map[string]struct {
		calls  []*Call
		rule   Rule
		unsafe bool
	}{
		"an old grant is lost":                   {[]*Call{granted(8, 8, 1, 60), at(1, granted(12, 12, 2, 60))}, OneHolder, true},
		"a grant of the last second is lost":     {[]*Call{granted(9.5, 9.5, 1, 60), at(1, granted(12, 12, 2, 60))}, "", false},
		"an old answer is written after a pause": {[]*Call{granted(9.9, 13, 1, 60), at(1, granted(12, 12, 2, 60))}, "", false},
		"a woken node serves a new request":      {[]*Call{granted(11, 13, 1, 60), at(1, granted(12, 12, 2, 60))}, OneHolder, false},
		"a woken node serves an old waiter":      {[]*Call{granted(8, 8, 1, 3), granted(8, 13, 2, 60), at(1, granted(12, 12, 3, 60))}, OneHolder, false},
		"a merge brings a released grant back":   {[]*Call{granted(1, 1, 1, 60), release(12), refused(30)}, "", false},
		"a release after the merge is lost":      {[]*Call{granted(1, 1, 1, 60), release(20), refused(30)}, BecomesFree, false},
		"a merge brings an expired grant back":   {[]*Call{granted(8, 8, 1, 3), at(1, granted(12, 12, 2, 1)), lateKeep}, "", false},
		"a failover loses a permit":              {permits(12), OneHolder, true},
		"a merge displaces a permit":             {permits(14), "", false},
		"the server's clock is faster":           {[]*Call{granted(20, 20, 1, 100), granted(20, 119.5, 2, 1)}, "", false},
		"a token is granted twice":               {[]*Call{granted(1, 1, 1, 1), granted(3, 3, 1, 1)}, TokensRise, true},
		"a nonce leads to its grant":             {[]*Call{granted(0, 0, 1, 5), repeated(Answer{Op: 'A', Token: 1})}, "", false},
		"a former holder's keep is confirmed":    {[]*Call{granted(17, 17, 1, 1), granted(19, 19, 2, 60), lateKeep}, OneHolder, true},
		"a nonce is forgotten":                   {[]*Call{granted(0, 0, 1, 5), repeated(Answer{Op: 'T'})}, StaysHeld, true},
		"a value stays":                          {[]*Call{granted(0, 0, 1, 5), asked("v")}, "", false},
		"a value is forgotten":                   {[]*Call{granted(0, 0, 1, 5), asked("")}, StaysHeld, true},
	} {
		h := History{
			Calls: c.calls, Faults: []Fault{{Before: seconds(10), After: seconds(10), Resumed: seconds(13)}}, Now: seconds(200),
			Promises: Promises{Replicated: replicated, Merged: 5 * time.Second, Late: 7 * time.Second},
		}
		var got Finding
		if f := h.Check(); f != nil {
			got = *f
		}
		if got.Rule != c.rule || got.Unsafe != c.unsafe {
			t.Errorf("%s: the finding is %q (unsafe: %v), want %q (%v): %s", name, got.Rule, got.Unsafe, c.rule, c.unsafe, got.Seen)
		}
	}
}

func TestTokensRiseAcrossKeys(t *testing.T) {
	first, second := granted(1, 2, 2, 1), granted(3, 4, 1, 1)
	second.Key = "window"
	h := History{Calls: []*Call{first, second}, Promises: Promises{Late: time.Minute}}
	f := h.Check()
	if f == nil || f.Rule != TokensRise || !f.Unsafe {
		t.Errorf("a falling token: %+v", f)
	}
	second.Sent = first.Ended
	f = h.Check()
	if f != nil {
		t.Errorf("requests that overlap have no order: %+v", f)
	}
}

func TestACertainFindingComesBeforeADoubtfulOne(t *testing.T) {
	calls := []*Call{granted(11, 13, 1, 60), at(1, granted(12, 12, 2, 60)), granted(20, 20, 3, 60), granted(21, 21, 4, 60)}
	calls[2].Key, calls[3].Key = "window", "window"
	h := History{Calls: calls, Faults: []Fault{{Before: seconds(10), After: seconds(10), Resumed: seconds(13)}}}
	f := h.Check()
	if f == nil || !f.Unsafe {
		t.Errorf("the finding is %+v", f)
	}
}

func TestAFindingCountsTheAffectedKeys(t *testing.T) {
	of := func(key string, c *Call) *Call {
		c.Key = key
		return c
	}
	h := History{Promises: Promises{Late: time.Minute}, Calls: []*Call{
		of("right", granted(1, 1, 11, 60)),
		of("granted twice", granted(2, 2, 12, 60)), of("granted twice", granted(3, 3, 13, 60)),
		of("lost", granted(4, 4, 14, 60)), of("lost", call(5, 5, Request{Op: 'R', Token: 14}, Answer{Op: 'E', Code: protocol.CodeNotHeld})),
		of("falls", granted(6, 6, 1, 60)), of("falls too", granted(7, 7, 2, 60)),
	}}
	f := h.Check()
	if f == nil || f.Rule != OneHolder || f.Affected != 4 || f.Keys != 5 {
		t.Errorf("the finding is %+v, want one about two holders, and 4 of 5 keys", f)
	}
}

func TestARepeatedAcquireMayGetAnOldToken(t *testing.T) {
	lost, other, repeated := granted(1, 2, 0, 60), granted(3, 4, 2, 60), granted(5, 6, 1, 60)
	lost.Answer, other.Key = Answer{}, "window"
	lost.Nonce, repeated.Nonce = "n", "n"
	h := History{Calls: []*Call{lost, other, repeated}, Promises: Promises{Late: time.Minute}}
	if f := h.Check(); f != nil {
		t.Errorf("the finding is %+v", f)
	}
}

func TestAForgottenNonceLeadsToOneNewGrant(t *testing.T) {
	for otherNonce, want := range map[string]Rule{"n": "", "m": OneHolder} {
		calls := []*Call{granted(1, 1, 1, 2), granted(20, 20, 2, 60), granted(21, 21, 2, 59)}
		calls[1].Token, calls[2].Token = 1, 1
		calls[0].Nonce, calls[1].Nonce, calls[2].Nonce = "n", "n", otherNonce
		h := History{Calls: calls, Promises: Promises{Late: time.Minute}}
		var got Finding
		if f := h.Check(); f != nil {
			got = *f
		}
		if got.Rule != want {
			t.Errorf("with the nonce %s, the finding is %q: %s", otherNonce, got.Rule, got.Seen)
		}
	}
}
