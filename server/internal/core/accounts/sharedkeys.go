package accounts

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Overlaps describes where two accounts may lock the same keys, which may be meant. It names each pair
// of accounts once, and stops after most pairs.
func (f *File) Overlaps(most int) []string {
	type claim struct{ prefix, account string }
	var claims []claim
	for name, rules := range f.rules {
		for _, prefix := range rules.keys {
			claims = append(claims, claim{prefix, name})
		}
	}
	slices.SortFunc(claims, func(a, b claim) int {
		return cmp.Or(cmp.Compare(a.prefix, b.prefix), cmp.Compare(a.account, b.account))
	})
	var texts []string
	var covering []claim // each is a prefix of the next, and of another account
	named := map[[2]string]bool{}
	for _, c := range claims {
		for len(covering) > 0 && !strings.HasPrefix(c.prefix, covering[len(covering)-1].prefix) {
			covering = covering[:len(covering)-1]
		}
		for _, outer := range covering {
			pair := [2]string{min(outer.account, c.account), max(outer.account, c.account)}
			if named[pair] {
				continue
			}
			if len(texts) == most {
				return append(texts, "the keys of further accounts overlap")
			}
			named[pair] = true
			texts = append(texts, fmt.Sprintf("the keys %q of the account %s overlap with %q of the account %s: each can block the other there",
				c.prefix, c.account, outer.prefix, outer.account))
		}
		covering = append(covering, c)
	}
	return texts
}
