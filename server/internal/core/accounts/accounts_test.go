package accounts

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestPrefixes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		word := rapid.StringMatching(`[ab/]{1,4}`)
		all, key := rapid.SliceOf(word).Draw(t, "prefixes"), word.Draw(t, "key")
		want := slices.ContainsFunc(all, func(p string) bool { return strings.HasPrefix(key, p) })
		if got := newPrefixes(all).cover([]byte(key)); got != want {
			t.Fatalf("covered: %t, want %t", got, want)
		}
	})
}

func TestPause(t *testing.T) {
	a, now := new(Account), time.Hour
	if pause := a.Pause(now, 9_997); pause != 0 {
		t.Errorf("a burst pauses for %v", pause)
	}
	for range 2000 {
		now += a.Pause(now, 1)
	}
	if now != time.Hour+1_399_900*time.Microsecond {
		t.Errorf("2,000 more refusals took %v", now-time.Hour)
	}
	if pause := a.Pause(now, 1e6); pause != longestPause {
		t.Errorf("the longest pause is %v", pause)
	}
}

// No file makes an account that may do everything, or that nobody can use without a reported problem.
func FuzzParse(f *testing.F) {
	f.Add("a:\n  secret-file: s\n  keys: &k [a/, b]\n  max-held: 5\n  max-lease: 1h\nb: {certificate: c, watch: *k}\n")
	f.Add("a: &a {secret-file: s, keys: *a}")
	f.Add(".d: &d {max-held: 5, watch: }\na: &a {<<: *d, secret-file: s, keys: a/}\nb: {<<: [*a, {watch: [w/]}], secret-file: s}\n")
	f.Add("a: &a {<<: [*a, *a]}\n<<: *a")
	f.Add("a: {&f secret-file: s, keys: &b b}\n*b : {*f : t, keys: &k [*b, *k]}")
	from := Sources{
		Secrets: func(path string) ([][]byte, error) { return [][]byte{[]byte(path)}, nil },
		Taken:   func([]byte) string { return "" }, Certificates: true,
	}
	f.Fuzz(func(t *testing.T, text string) {
		file, err := Parse([]byte(text), from)
		if err != nil {
			return
		}
		usable := slices.Concat(slices.Collect(maps.Values(file.secrets)), slices.Collect(maps.Values(file.certificates)))
		for name, r := range file.rules {
			if !slices.Contains(usable, name) && file.ProblemOf(name) == "" {
				t.Errorf("nobody can use %q, and that is no problem", name)
			}
			if r.Allows(nil, true) || strings.Contains(name, " ") {
				t.Errorf("%q has %+v", name, r)
			}
		}
	})
}
