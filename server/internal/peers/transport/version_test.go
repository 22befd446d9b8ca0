package transport

import (
	"errors"
	"strings"
	"testing"
)

func at(release string, speaks, version int) func(*Config) {
	return func(c *Config) { c.Release, c.MaxVersion, c.Version = release, speaks, func() int { return version } }
}

func TestIntroductions(t *testing.T) {
	a, b := start(t, 1, at("v1.0.0", 5, 5)), start(t, 2, at("a later\nrelease", 7, 4))
	a.book.set(2, b.addr)
	a.Dial(2)
	if e := next(t, a.outs, OutUp); e.Release != "a_later_release" || e.MaxVersion != 7 || string(e.Hello) != "hello of 2" {
		t.Errorf("got %+v", e)
	}
}

// Whichever of the two dials, it learns which node is to be upgraded.
func TestNodeBelowTheClusterVersion(t *testing.T) {
	a, b := start(t, 1, at("old", 4, 4)), start(t, 2, at("new", 5, 5))
	a.book.set(2, b.addr)
	b.book.set(1, a.addr)
	a.Dial(2)
	b.Dial(1)
	for _, n := range []*node{a, b} {
		e := next(t, n.outs, DialFailed)
		if !e.Incompatible || !strings.Contains(e.Err.Error(), "node 1 (release old) speaks cluster version 4 at most, and node 2 (release new) is at version 5") {
			t.Errorf("got %+v", e)
		}
		if !errors.Is(e.Err, ErrVersion) {
			t.Errorf("%v is not ErrVersion", e.Err)
		}
		nothing(t, n.ins)
	}
}

// A node can't tell what such a peer reads, whichever version it speaks.
func TestIntroductionWithoutSettings(t *testing.T) {
	for text, tooOld := range map[string]bool{"4 4 v1": true, "3 1 v1 other": true, "4 4 v1 settings=": false, "4 4": false} {
		_, err := parseIntroduction([]byte(text))
		if errors.Is(err, ErrVersion) != tooOld {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func FuzzIntroduction(f *testing.F) {
	f.Add([]byte("4 4 release settings=200ms,1s"))
	f.Add([]byte("2 1 v1.0.0"))
	f.Add([]byte("5 5 v2.0.0 settings= a further field"))
	f.Fuzz(func(t *testing.T, text []byte) {
		i, err := parseIntroduction(text)
		if err != nil {
			return
		}
		if again, err := parseIntroduction(append(i.encode(), " more"...)); again != i || err != nil || i.needs > i.speaks {
			t.Errorf("%q is read as %+v, and then as %+v, %v", text, i, again, err)
		}
	})
}
