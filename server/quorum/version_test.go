package quorum

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/versions"
	"github.com/stile-lock/stile/server/quorum/wal"
	"github.com/stile-lock/stile/server/quorum/wal/waltest"
)

// stored returns the cluster version that a release needs to read the node's disk.
func (n *simNode) stored(t *testing.T) int {
	t.Helper()
	_, batches, err := wal.Open(n.disk.Clone())
	if err != nil {
		t.Fatal(err)
	}
	state, err := Load(batches)
	if err != nil {
		t.Fatal(err)
	}
	return state.Version()
}

func TestVersionIsInTheLog(t *testing.T) {
	w := newWorld(1, 3)
	want := func(when string, version int, nodes ...*simNode) {
		t.Helper()
		w.run(5 * time.Second)
		for _, n := range nodes {
			if got, stored := n.p.member.Version(), n.stored(t); got != version || stored != version {
				t.Fatalf("%s: node %d is at version %d, and its disk at %d; want %d", when, n.id, got, stored, version)
			}
		}
	}
	restart := func(n *simNode, old bool) {
		if n.p != nil {
			n.p.kill(true)
		}
		n.old = old
		n.start()
	}
	a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
	b.old = true
	w.startAll(4)
	want("a standby is old", 1, a, b, c)
	c.p.kill(false)
	restart(b, false)
	want("a member is down, and may come back old", 1, a, b)
	restart(c, true)
	want("it has come back old", 1, a, b, c)
	restart(c, false)
	want("all are new", versions.Newest, a, b, c)

	compactions := w.counts["compactions"]
	w.until("the entry is compacted away", func() bool { return w.counts["compactions"] > compactions+12 })
	for _, n := range w.nodes {
		n.p.kill(true)
	}
	a.start()
	want("one node runs alone", versions.Newest, a)
	b.start()
	c.disk = waltest.New()
	c.start()
	want("a node has a new disk", versions.Newest, a, b, c)
}

func TestLogOfALaterRelease(t *testing.T) {
	for text, item := range map[string][]byte{
		"it has version 99":   appendVersion(nil, 99),
		"an item of kind 127": {127, 1, 2, 3},
	} {
		_, err := Load([][]byte{AppendID(nil, NewID(0, 1)), item})
		if !errors.As(err, new(*versions.LaterError)) || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want the error for a later release with %q", err, text)
		}
	}
}

// A new kind needs a new cluster version, which gates it, and an entry in docs/internals/formats.md.
func TestKindsOfTheNewestVersion(t *testing.T) {
	var items []int
	for kind := range 256 {
		if _, err := Load([][]byte{{byte(kind)}}); !errors.As(err, new(*versions.LaterError)) {
			items = append(items, kind)
		}
	}
	if want := map[int][]int{3: {1, 2, 3, 4, 5, 6, 7, 8}}[versions.Newest]; !slices.Equal(items, want) {
		t.Errorf("a log may have the items %v, and version %d has %v", items, versions.Newest, want)
	}
}

func FuzzLoad(f *testing.F) {
	f.Add(slices.Concat(AppendID(appendVersion(nil, 2), 5), appendBase(nil, itemBase, base(1)), entries(2, 4, 1), appendHard(nil, hard(1, 3))))
	f.Fuzz(func(t *testing.T, batch []byte) {
		s, err := Load([][]byte{batch})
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
