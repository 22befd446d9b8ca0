package workload

import (
	"hash/fnv"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// drawnAfter separates the name of a key from the bytes that are drawn for it.
const drawnAfter = ":"

// special lists pieces of keys and values that text formats, escapes and functions for Unicode treat specially.
var special = []string{
	`"`, `'`, `\`, `\n`, "%41", "%", ",", ";", "=", "~", "~J", "?", "*", "/", "/../", "#", "{", "<", "&", "+",
	"\u0085", "\u00a0", "\u2028", "\u3000", "\ufeff", "\u00e9", "e\u0301", "\u0130", "\U0001f512", "\x85", "\xa0", "\xff",
}

// random returns the random numbers for one purpose, such as a client or the value of a key.
func (l *Workload) random(purpose, key string) *rand.Rand {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(purpose + strings.TrimPrefix(key, l.w.Prefix)))
	return rand.New(rand.NewPCG(uint64(l.w.Seed), hash.Sum64()))
}

// drawBytes returns from one byte to most, each of which is allowed. Most results are short.
func drawBytes(random *rand.Rand, most int, allowed func(byte) bool) string {
	length := 1 + random.IntN(min(most, 8))
	switch random.IntN(16) {
	case 0:
		length = most
	case 1:
		length = 1 + random.IntN(most)
	}
	var drawn []byte
	for len(drawn) < length {
		piece := []byte{byte(random.IntN(256))}
		if random.IntN(2) == 0 {
			piece = []byte(special[random.IntN(len(special))])
		}
		for _, b := range piece {
			if allowed(b) {
				drawn = append(drawn, b)
			}
		}
	}
	return string(drawn[:length])
}

// key returns the key with this name (SPEC.md 2.6).
func (l *Workload) key(name string) string {
	begin := l.w.Key(name + drawnAfter)
	inField := func(b byte) bool { return b > ' ' && b != 0x7f }
	return begin + drawBytes(l.random("key", name), protocol.MaxKey-len(begin), inField)
}

// value returns a value for a key, or "" if the target has no values (SPEC.md 2.9).
func (l *Workload) value(key string) string {
	if !l.w.Target.Has["value"] {
		return ""
	}
	return drawBytes(l.random("value", key), protocol.MaxValue, func(byte) bool { return true })
}

// nonce returns a nonce for one acquire of a key, or "" if the target has no nonces. Other keys may have the same one
// (SPEC.md 9.1).
func (l *Workload) nonce(key string) string {
	if !l.w.Target.Has["resume"] {
		return ""
	}
	inNonce := func(b byte) bool {
		return b == '_' || b == '-' || b >= '0' && b <= '9' || b >= 'A' && b <= 'Z' || b >= 'a' && b <= 'z'
	}
	return drawBytes(l.random("nonce", key), protocol.MaxNonce, inNonce)
}

// edges are what 16, 31 or 32 bits can count. Just beyond them, a number that wraps would be short.
var edges = []time.Duration{
	1 << 16 * time.Second, 1 << 31 * time.Millisecond, 1 << 32 * time.Millisecond,
	(1 << 32 * time.Microsecond).Round(time.Millisecond),
}

// drawDuration returns a duration of least or more. Many are just beyond an edge.
func drawDuration(random *rand.Rand, least time.Duration) time.Duration {
	switch random.IntN(4) {
	case 0:
		return edges[random.IntN(len(edges))] + part(random, brief)
	case 1:
		return protocol.MaxSeconds
	}
	return least + part(random, (protocol.MaxSeconds-least)>>random.IntN(30))
}

// longLease returns the lease with which the holder holds a key. It is 0 for the node's default.
func (l *Workload) longLease(key string) time.Duration {
	random := l.random("lease", key)
	switch {
	case !l.AnyLease:
		return l.Lease - part(random, l.Lease/100)
	case random.IntN(16) == 0:
		return 0
	}
	return drawDuration(random, l.Lease)
}

// part returns a random part of a duration, in whole milliseconds and above 0.
func part(random *rand.Rand, d time.Duration) time.Duration {
	return time.Duration(1+random.Int64N(d.Milliseconds())) * time.Millisecond
}
