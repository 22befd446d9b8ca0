package admit

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/versions"
)

func TestLifelinesAndSoftBreaksNeedTheirClusterVersion(t *testing.T) {
	g := newRig(t, "")
	g.node.Introduce(1, versions.Lifelines-1)
	g.setVersion(versions.Lifelines - 1)
	g.want(1, "A k 0 30 "+tie, "granted")
	g.want(1, "U k 1", "unknown-op")
	g.exit("a")
	g.wantLeft("k", 30)
	if g.CanSoftBreak() || g.node.LifelineRefusal() == 0 {
		t.Error("an older node could not follow what is offered")
	}
}

func TestANewNodeAwaitsTheClusterVersion(t *testing.T) {
	g := newRig(t, "")
	g.want(1, "W k", "no-active")
	g.want(1, "U k 1", "no-active")
	if got := g.node.LifelineRefusal(); got != protocol.CodeNoActive {
		t.Errorf("a lifeline is refused with %v", got)
	}
}

func TestTheExpectedVersion(t *testing.T) {
	const awaitFor = time.Minute
	for name, tt := range map[string]struct {
		peerAllows, version int
		awaited             string
		uptime              time.Duration
		want                int
	}{
		"no peer is known":            {0, versions.Oldest, "", 0, versions.Newest},
		"a peer is older":             {versions.Values, versions.Oldest, "", 0, versions.Values},
		"the version never falls":     {versions.Agreed, versions.Values, "", 0, versions.Values},
		"a peer is late":              {0, versions.Oldest, "node 2", awaitFor - 1, versions.Newest},
		"a peer is overdue":           {0, versions.Oldest, "node 2", awaitFor, versions.Oldest},
		"a standby waits for no peer": {0, versions.Oldest, "", awaitFor, versions.Newest},
	} {
		n := New(Config{MaxVersion: versions.Newest, AwaitFor: awaitFor, Shards: 1})
		n.Introduce(1, tt.peerAllows)
		n.SetAwaited(tt.awaited, tt.uptime)
		changed := n.SetVersion(tt.version)
		if got := n.ExpectedVersion(); got != tt.want {
			t.Errorf("%s: the version %d is expected, want %d", name, got, tt.want)
		}
		asAtTheStart := tt.version == versions.Oldest && tt.want == versions.Newest
		if changed == asAtTheStart || n.SetVersion(tt.version) {
			t.Errorf("%s: SetVersion does not tell whether something has changed", name)
		}
	}
}

// Older nodes can't read the owner in a change.
func TestOwnersAreReplicatedFromTheirClusterVersionOn(t *testing.T) {
	for version, want := range map[int]string{versions.Values - 1: "", versions.Values: "a client"} {
		g := newRig(t, "")
		g.setVersion(version)
		g.want(1, "A k 0 30", "granted")
		rows, _ := g.Table.Snapshot().Next(g.now, 10, nil)
		if got := string(rows[len(rows)-1].Owner); got != want {
			t.Errorf("version %d: the row of the grant has the owner %q, want %q", version, got, want)
		}
	}
}
