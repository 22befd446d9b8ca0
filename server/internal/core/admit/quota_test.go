package admit

import (
	"fmt"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

func TestWatchersCountTowardsMaxWaiting(t *testing.T) {
	g := newRig(t, ", max-waiting: 2")
	g.want(1, "A k 0 30", "granted")
	g.want(2, "A k 0 30", "")
	g.want(3, "W k 1 0", "")
	g.want(4, "W k 1 0", "over-quota")
	g.want(4, "A k 0 30", "over-quota")
	g.want(4, "W k", "seen")
	g.want(4, "A k2 0 30", "granted")
}

func TestEachAccountHasItsOwnCounts(t *testing.T) {
	g := newRig(t, "")
	names := []string{"a", "b", "c"}
	for i, name := range names {
		for j := range i + 1 {
			r := g.withoutAccount(1, fmt.Sprintf("A %s%d 0 30", name, j))
			r.Owner = g.node.OwnerOf([]byte(name + " client"))
			g.wantFor(r, "granted")
		}
	}
	for i, name := range names {
		if held := g.node.Accounts.Named(name).Held.Load(); held != int64(i+1) {
			t.Errorf("account %s holds %d locks, want %d", name, held, i+1)
		}
	}
}

func TestTheCountsFollowASnapshot(t *testing.T) {
	g := newRig(t, "")
	g.want(1, "A k 0 30", "granted")
	empty := locktable.New(locktable.Config{})
	empty.Follow(g.now)
	g.Table.Follow(g.now)
	g.Table.Install(empty, g.now)
	g.deliver()
	if held := g.node.Accounts.Named("a").Held.Load(); held != 0 {
		t.Errorf("the account holds %d locks", held)
	}
}
