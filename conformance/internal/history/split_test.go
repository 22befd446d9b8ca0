package history

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

func kept(sent float64, token uint64, lease float64) *Call {
	return call(sent, sent, Request{Op: 'K', Token: token, Lease: seconds(lease)}, Answer{Op: 'K', Token: token, Lease: seconds(lease)})
}

func denied(sent float64, token uint64) *Call {
	return call(sent, sent, Request{Op: 'K', Token: token, Lease: time.Minute}, Answer{Op: 'E', Code: protocol.CodeNotHeld})
}

// The nodes are apart from 10 s to 13 s.
func TestSplits(t *testing.T) {
	lost := call(11, 11, Request{Op: 'A', Lease: time.Minute}, Answer{})
	bothSides := func(then *Call) []*Call { return []*Call{at(1, granted(11, 11, 9, 60)), granted(12, 12, 2, 60), then} }
	for name, c := range map[string]struct {
		calls []*Call
		rule  Rule
	}{
		"the other side grants an old lock":         {[]*Call{granted(5, 5, 1, 60), at(1, granted(11, 11, 9, 60))}, OneHolder},
		"the other side grants a recent lock":       {[]*Call{granted(9.5, 9.5, 1, 60), at(1, granted(11, 11, 9, 60))}, ""},
		"the other side denies an old lock":         {[]*Call{granted(5, 5, 1, 60), at(1, denied(11, 1))}, StaysHeld},
		"the other side denies a new lock":          {[]*Call{granted(11, 11, 1, 60), at(1, denied(12, 1))}, ""},
		"one side grants a key twice":               {[]*Call{granted(11, 11, 1, 60), granted(12, 12, 2, 60)}, OneHolder},
		"the merge loses a grant":                   {[]*Call{at(1, granted(11, 11, 9, 60)), granted(14, 14, 10, 60)}, OneHolder},
		"the merge undoes a keep":                   {[]*Call{granted(8, 8, 1, 6), kept(11, 1, 60), granted(15, 15, 10, 60)}, OneHolder},
		"the merge undoes the other side's keep":    {[]*Call{granted(8, 8, 1, 4), at(1, kept(11, 1, 60)), denied(15, 1)}, StaysHeld},
		"the other side hasn't seen the keep":       {[]*Call{granted(8, 8, 1, 3), kept(10.5, 1, 60), at(1, granted(12, 12, 9, 1)), denied(15, 1)}, ""},
		"the lower token is evicted":                {bothSides(denied(14, 2)), ""},
		"the lower token stays":                     {bothSides(kept(14, 2, 60)), OneHolder},
		"the greater token is evicted":              {bothSides(denied(14, 9)), StaysHeld},
		"a grant without an answer may be evicting": {[]*Call{at(1, lost), granted(12, 12, 2, 60), denied(14, 2)}, ""},
		"tokens fall after the merge":               {[]*Call{at(1, granted(11, 11, 9, 0.1)), granted(14, 14, 2, 1)}, OneHolder},
	} {
		h := History{
			Calls: c.calls, Splits: []Split{{seconds(10), seconds(13)}}, Now: seconds(20),
			Promises: Promises{Replicated: replicated, Late: time.Minute},
		}
		var got Finding
		if f := h.Check(); f != nil {
			got = *f
		}
		if got.Rule != c.rule {
			t.Errorf("%s: the finding is %q, want %q: %s", name, got.Rule, c.rule, got.Seen)
		}
		h.Quorum = true
		if c.rule == "" && h.Check() == nil {
			t.Errorf("%s: a cluster with a quorum passes", name)
		}
	}
}

// side is a node with one key.
type side struct {
	next, token uint64
	end         time.Duration
}

// serve answers a random request, which may name a token that the other side has granted.
func (s *side) serve(random *rand.Rand, now time.Duration, tokens []uint64) (Request, Answer) {
	lease := time.Duration(1+random.IntN(40)) * 100 * time.Millisecond
	if len(tokens) == 0 || random.IntN(3) == 0 {
		r := Request{Op: 'A', Wait: protocol.NoQueue, Lease: lease}
		if s.end > now {
			return r, Answer{Op: 'T'}
		}
		s.next++
		s.token, s.end = s.next, now+lease
		return r, Answer{Op: 'A', Token: s.token, Lease: lease}
	}
	r := Request{Op: []protocol.Op{'K', 'K', 'K', 'R'}[random.IntN(4)], Token: tokens[max(len(tokens)-1-random.IntN(3), 0)], Lease: lease}
	if r.Token != s.token || s.end <= now {
		return r, Answer{Op: 'E', Code: protocol.CodeNotHeld}
	}
	s.end = now
	if r.Op == 'K' {
		s.end += lease
	}
	return r, Answer{Op: r.Op, Token: r.Token, Lease: lease}
}

// splitHistory has both sides serve from 10 s to 13 s. The second side lacks the changes of the last 0.5 s.
func splitHistory(seed uint64, merge func(mine, theirs side) side) *History {
	random := rand.New(rand.NewPCG(seed, 0))
	h := &History{Splits: []Split{{seconds(10), seconds(13)}}, Promises: Promises{Replicated: replicated, Late: time.Second}}
	var sides [2]side
	var tokens []uint64
	for ; h.Now < 20*time.Second; h.Now += 50 * time.Millisecond {
		switch {
		case h.Now == seconds(9.5):
			sides[1] = sides[0]
			sides[1].next += 1000
		case h.Now == seconds(13):
			sides[0] = merge(sides[0], sides[1])
			sides[0].next = 2000
		case random.IntN(8) == 0:
			node := 0
			if h.Now > seconds(10) && h.Now < seconds(13) {
				node = random.IntN(2)
			}
			r, a := sides[node].serve(random, h.Now, tokens)
			h.Calls = append(h.Calls, at(node, call(h.Now.Seconds(), h.Now.Seconds(), r, a)))
			if a.Op == 'A' {
				tokens = append(tokens, a.Token)
			}
		}
	}
	return h
}

func TestMerges(t *testing.T) {
	right := func(mine, theirs side) side {
		living := slices.DeleteFunc([]side{mine, theirs}, func(s side) bool { return s.end <= seconds(13) })
		if len(living) < 2 {
			return append(living, mine)[0]
		}
		if theirs.token > mine.token || theirs.token == mine.token && theirs.end > mine.end {
			return theirs
		}
		return mine
	}
	wrong := map[string]func(mine, theirs side) side{
		"takes mine":   func(mine, _ side) side { return mine },
		"takes theirs": func(_, theirs side) side { return theirs },
	}
	found := map[string]int{}
	for seed := range uint64(2000) {
		if f := splitHistory(seed, right).Check(); f != nil {
			t.Fatalf("seed %d: expected %s, seen %s", seed, f.Rule, f.Seen)
		}
		for name, merge := range wrong {
			if splitHistory(seed, merge).Check() != nil {
				found[name]++
			}
		}
	}
	for name := range wrong {
		if found[name] < 50 {
			t.Errorf("a merge that %s is found with %d seeds", name, found[name])
		}
	}
}
