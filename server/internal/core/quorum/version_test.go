package quorum

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/versions"
)

func TestLogOfALaterRelease(t *testing.T) {
	for text, item := range map[string][]byte{
		"it has version 99":   appendVersion(nil, 99),
		"an item of kind 127": {127, 1, 2, 3},
	} {
		_, err := load([][]byte{AppendID(nil, NewID(0, 1)), item})
		if !errors.As(err, new(*versions.LaterError)) || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want the error for a later release with %q", err, text)
		}
	}
}

// A new kind needs a new cluster version, which gates it, and an entry in docs/internals/formats.md.
func TestKindsOfTheNewestVersion(t *testing.T) {
	var items []int
	for kind := range 256 {
		if _, err := load([][]byte{{byte(kind)}}); !errors.As(err, new(*versions.LaterError)) {
			items = append(items, kind)
		}
	}
	if want := map[int][]int{5: {1, 2, 3, 4, 5, 6, 7, 8}}[versions.Newest]; !slices.Equal(items, want) {
		t.Errorf("a log may have the items %v, and version %d has %v", items, versions.Newest, want)
	}
}

func FuzzLoad(f *testing.F) {
	f.Add(slices.Concat(AppendID(appendVersion(nil, 2), 5), appendBase(nil, itemBase, base(1)), entries(2, 4, 1), appendHard(nil, hard(1, 3))))
	f.Fuzz(func(t *testing.T, batch []byte) {
		s, err := load([][]byte{batch})
		if err != nil {
			return
		}
		for i, e := range s.entries {
			if want := s.base.GetIndex() + 1 + uint64(i); e.GetIndex() != want {
				t.Fatalf("entry %d follows %d", e.GetIndex(), want-1)
			}
		}
		if s.Version() > versions.Newest {
			t.Errorf("a log of version %d is read", s.Version())
		}
	})
}
