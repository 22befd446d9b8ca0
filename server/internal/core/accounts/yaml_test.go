package accounts

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

func TestMergesAndEmptyLists(t *testing.T) {
	const templates = ".small: &small {max-held: 1, max-waiting: 2, watch: w/}\n.large: &large {<<: *small, max-held: 9}\n"
	for written, meant := range map[string]string{
		"<<: *small":                  "max-held: 1, max-waiting: 2, watch: w/",
		"max-held: 5, <<: *small":     "max-held: 5, max-waiting: 2, watch: w/",
		"<<: *small, max-held: 5":     "max-held: 5, max-waiting: 2, watch: w/",
		"<<: *large":                  "max-held: 9, max-waiting: 2, watch: w/",
		"<<: [*small, *large]":        "max-held: 1, max-waiting: 2, watch: w/",
		"<<: [{max-held: 3}, *large]": "max-held: 3, max-waiting: 2, watch: w/",
		"<<: *small, watch: ":         "max-held: 1, max-waiting: 2",
		"max_held: 4, maxLease: 1d, Max-Hold: 1 h, Watch: W/": "max-held: 4, max-lease: 24h, max-hold: 1h, watch: W/",
		"<<: *small, watch: []":                               "max-held: 1, max-waiting: 2",
		"<<: [], watch: ~, max-held: 4":                       "max-held: 4",
	} {
		got := load(t, NewRegistry(), templates+"a: {secret-file: x, keys: k/, "+written+"}")
		want := load(t, NewRegistry(), "a: {secret-file: x, keys: k/, "+meant+"}")
		if !bytes.Equal(got.digest[:], want.digest[:]) {
			t.Errorf("%s gives %+v of %q, want %+v", written, got.rules["a"], got.names, want.rules["a"])
		}
	}
	r := NewRegistry()
	load(t, r, "a: &a {secret-file: x, keys: a/, max-held: 7}\nb: {<<: *a, secret-file: y, keys: b/}")
	if b := r.BySecret([]byte("y")).Rules(); b.MaxHeld != 7 || b.Allows([]byte("a/1"), true) || r.Problem() != "" {
		t.Errorf("an account that merges another has %+v; %s", b, r.Problem())
	}
}

// The two accounts share the name of a setting, and not its line.
func TestAliasAsName(t *testing.T) {
	got := load(t, NewRegistry(), "a: {&file secret-file: x, keys: &b b}\n*b : {*file : y, keys: [*b, c]}")
	want := load(t, NewRegistry(), "a: {secret-file: x, keys: b}\nb: {secret-file: y, keys: [b, c]}")
	if got.digest != want.digest {
		t.Errorf("the accounts %q have %+v, want %+v", got.names, got.rules, want.rules)
	}
	_, err := ParseList([]byte(".file: &file secret-file\na: &a {*file : x, keys: a/}\nb: *a"), true)
	if err == nil || !strings.Contains(err.Error(), "line 2: secret-file: both a and b") {
		t.Errorf("two accounts with the same line: %v", err)
	}
}

// The decoder takes these names for a null and a number, unless it is told that they are text.
func TestNamesAreText(t *testing.T) {
	r := NewRegistry()
	load(t, r, "null: {secret-file: x, keys: a/}\n7: {secret-file: y, keys: b/}\n<<: {7: {secret-file: z, keys: c/}}")
	if r.BySecret([]byte("x")) == nil || r.BySecret([]byte("y")) == nil || r.BySecret([]byte("z")) != nil {
		t.Error("want the accounts null and 7, and not the merged account that 7 overrides")
	}
}

// Written out, this file would have 10^100 settings.
func TestDeepMergesAreRefused(t *testing.T) {
	var text strings.Builder
	text.WriteString(".0: &m0 {max-held: 1, keys: k/}\n")
	for i := range 100 {
		fmt.Fprintf(&text, ".%d: &m%[1]d {<<: [%s]}\n", i+1, strings.Repeat(fmt.Sprintf("*m%d, ", i), 10))
	}
	_, err := ParseList([]byte(text.String()+"a: {<<: *m100, secret-file: x}"), true)
	if err == nil || !strings.Contains(err.Error(), "line 7: with its aliases written out") {
		t.Errorf("the error is %v", err)
	}
}

func TestWrongMerges(t *testing.T) {
	var sharing strings.Builder
	sharing.WriteString(".list: &list [" + strings.Repeat(strings.Repeat("k", 255)+", ", maxPrefixes) + "]\n")
	for i := range 100 {
		fmt.Fprintf(&sharing, "a%d: {secret-file: a, keys: *list}\n", i)
	}
	const a = "a: &a {secret-file: x, keys: a/}\n"
	for text, want := range map[string]string{
		a + "b: {<<: *a, keys: b/}":           "line 1: secret-file: both a and b",
		a + "b: *a":                           "line 1: secret-file: both a and b",
		a + "b: {<<: defaults}":               "line 2: yaml: map merge requires map",
		a + "b: {<<: }":                       "line 2: yaml: map merge requires map",
		a + "b: {<<: *a,\n <<: *a}":           "line 3: << is in line 2 already",
		a + "b: {'<<': *a}":                   `no setting "<<"`,
		a + "b: &b {<<: *b}":                  "line 2: the alias *b is inside its own value",
		a + ".b: {secret-file: y, keys: b/}":  "line 2: \".b\" begins with a dot",
		".d: &d {max-hald: 1}\na: {<<: *d}":   `line 1: an account has no setting "max-hald"`,
		".d: &d {max-hold: 1}\na: {<<: *d}":   `line 1: max-hold: want a duration like 1h, at least 1s`,
		"a: {max-held: 1,\n max_held: 2}":     `line 2: "max_held" and "max-held" in line 1 are one setting`,
		"a: {max_held: 1, <<: {max-held: 2}}": "are one setting",
		"a: {max-lease: 1M}":                  "max-lease: want a duration",
		"a: {secret-file: x, keys: }":         "may do nothing",
		sharing.String():                      "more than 16 MiB",
	} {
		_, err := ParseList([]byte(text), true)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80q: %v, want %q", text, err, want)
		}
	}
}
