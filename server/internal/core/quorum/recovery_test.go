package quorum

import (
	"testing"

	"github.com/stile-lock/stile/server/internal/core/replication"
)

// --force-new-cluster raises the epoch only once until the new cluster is founded (quorum.md 5).
func TestLogIsDetachedUntilItFoundsACluster(t *testing.T) {
	n := newSingleNode(t)
	want := func(when string, detached bool) {
		t.Helper()
		state := n.stored()
		if state.Detached() != detached {
			t.Errorf("%s, the log is detached: %t, want %t", when, !detached, detached)
		}
	}
	want("before the first start", false)
	n.start(replication.Epoch{})
	want("in the first cluster", false)
	state := n.stored()
	batch, err := state.ForceNewCluster(1 << 20)
	if err != nil {
		t.Fatal(err)
	}
	n.batches = append(n.batches, batch)
	want("after ForceNewCluster", true)
	n.start(replication.Epoch{})
	want("in the new cluster", false)
}
