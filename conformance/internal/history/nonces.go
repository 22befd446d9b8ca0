package history

import (
	"slices"
	"time"
)

// acquire names the calls that repeat one nonce (SPEC.md 9.1).
type acquire struct{ key, nonce string }

// withRepeats returns a copy of the history in which each repeated answer names its grant (SPEC.md 9.5). The client may not
// have known of that grant: its answer came late, or a forgotten nonce has led to a new grant.
func (h *History) withRepeats() *History {
	marked := *h
	marked.Calls = slices.Clone(h.Calls)
	told := map[acquire][]uint64{}
	for i, c := range h.Calls {
		if c.Nonce == "" || !c.Granted() {
			continue
		}
		a := acquire{c.Key, c.Nonce}
		if slices.Contains(told[a], c.Answer.Token) {
			repeat := *c
			repeat.Token = c.Answer.Token
			marked.Calls[i] = &repeat
		}
		told[a] = append(told[a], c.Answer.Token)
	}
	return &marked
}

// firstAsked returns a function that tells when an acquire was sent first. A later call with its nonce may be told of a
// grant whose answer was lost (SPEC.md 9.5).
func (h *History) firstAsked() func(*Call) time.Duration {
	first := map[acquire]time.Duration{}
	for _, c := range slices.Backward(h.Calls) {
		if c.Nonce != "" {
			first[acquire{c.Key, c.Nonce}] = c.Sent
		}
	}
	return func(c *Call) time.Duration {
		if c.Nonce == "" {
			return c.Sent
		}
		return first[acquire{c.Key, c.Nonce}]
	}
}
