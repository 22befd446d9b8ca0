package history

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Rule is what a history must show, in words that follow "expected".
type Rule string

// The rules, in the order in which they are checked.
const (
	OneHolder     Rule = "no grant of a key that is held (SPEC.md 6.2, 7.3)"
	TokensRise    Rule = "each grant to have a greater token than all earlier grants (SPEC.md 8.1)"
	StaysHeld     Rule = "a lock to stay held until its release or the end of its lease (SPEC.md 7.3)"
	BecomesFree   Rule = "a key to be free after its release or the end of its lease (SPEC.md 4.2, 7.2)"
	ReachesWaiter Rule = "a free key to be granted to its waiter (SPEC.md 6.2)"
)

// Finding is a broken rule with its proof.
type Finding struct {
	Rule Rule
	Seen string
	// Proof has the few calls that show it, in the order in which they were sent.
	Proof []*Call
	// Unsafe says that the history has two holders, a token that doesn't rise or a lock that has ended early, and that
	// none of its Faults can explain that.
	Unsafe bool
	// Affected is how many keys break a rule, and Keys is how many keys the history has. The proof shows only one key,
	// which may have been granted a little early because a node has lost its whole table.
	Affected, Keys int
}

// key is the history of one key.
type key struct {
	calls  []*Call
	grants []*grant // by token
}

// grant is an acquire that was granted, with the later calls that name its token.
type grant struct {
	*Call
	later []*Call
}

// Check returns the first Unsafe finding, or else the first finding, or nil. It may be called while calls are open.
func (h *History) Check() *Finding {
	h = h.withRepeats()
	keys := h.keys()
	falling := h.fallingTokens()
	// Further falling tokens may follow from the first one, so only that one decides whether the history is Unsafe.
	safety := slices.Concat(ofEach(keys, h.twoHolders), falling[:min(len(falling), 1)], ofEach(keys, h.lostLock))
	all := slices.Concat(safety, ofEach(keys, h.refusedFreeKey), ofEach(keys, h.forgottenWaiter), falling)
	if len(all) == 0 {
		return nil
	}
	certain := slices.IndexFunc(safety, func(f *Finding) bool { return !slices.ContainsFunc(f.Proof, h.doubtful) })
	first := all[max(certain, 0)]
	first.Unsafe = certain >= 0
	first.Affected, first.Keys = countKeys(all), len(keys)
	return first
}

// countKeys returns how many keys the findings are about. Of a proof with two keys, the later request counts.
func countKeys(findings []*Finding) int {
	keys := map[string]bool{}
	for _, f := range findings {
		keys[f.Proof[len(f.Proof)-1].Key] = true
	}
	return len(keys)
}

// doubtful reports whether a rare accident can explain the answer of a correct node. No node can prevent a pause that
// begins just after the node has made sure that it is active. Nor can a successor know of a promotion that was lost.
func (h *History) doubtful(c *Call) bool {
	return !h.Quorum && c.Granted() && (h.spansPause(c) || h.losable(c, c.Sent))
}

// keys sorts the calls by key and by grant, without those that had no effect.
func (h *History) keys() []*key {
	type name struct {
		key   string
		token uint64
	}
	keys, grants := map[string]*key{}, map[name]*grant{}
	for _, c := range h.Calls {
		if c.refused() {
			continue
		}
		k := keys[c.Key]
		if k == nil {
			k = &key{}
			keys[c.Key] = k
		}
		k.calls = append(k.calls, c)
		if g := grants[name{c.Key, c.Token}]; g != nil {
			g.later = append(g.later, c)
		}
		if c.Granted() {
			g := &grant{Call: c}
			grants[name{c.Key, c.Answer.Token}] = g
			k.grants = append(k.grants, g)
		}
	}
	var list []*key
	for _, n := range slices.Sorted(maps.Keys(keys)) {
		slices.SortStableFunc(keys[n].grants, func(a, b *grant) int { return cmp.Compare(a.Answer.Token, b.Answer.Token) })
		list = append(list, keys[n])
	}
	return list
}

// ofEach checks each key, and returns the findings in the order in which their proofs were complete.
func ofEach(keys []*key, check func(*key) *Finding) (findings []*Finding) {
	for _, k := range keys {
		f := check(k)
		if f != nil {
			findings = append(findings, f)
		}
	}
	slices.SortStableFunc(findings, func(a, b *Finding) int { return cmp.Compare(a.At(), b.At()) })
	return findings
}

// At is when the last call of the proof ended.
func (f *Finding) At() (at time.Duration) {
	for _, c := range f.Proof {
		at = max(at, min(c.Ended, c.Left))
	}
	return at
}

func finding(rule Rule, proof []*Call, format string, args ...any) *Finding {
	proof = slices.DeleteFunc(slices.Clone(proof), func(c *Call) bool { return c == nil })
	slices.SortStableFunc(proof, func(a, b *Call) int { return cmp.Compare(a.Sent, b.Sent) })
	return &Finding{Rule: rule, Seen: fmt.Sprintf(format, args...), Proof: slices.Compact(proof)}
}
