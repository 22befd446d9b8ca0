package node

import (
	"testing"

	"github.com/stile-lock/stile/server/internal/versions"
)

func TestProfilesWaitForTheClusterVersion(t *testing.T) {
	later := map[string]int{"b": 2, "d": 3}
	for version, want := range map[int]string{1: "a,c", 2: "a,b,c", 3: "a,b,c,d"} {
		if got := offered("a,b,c,d", version, later); got != want {
			t.Errorf("version %d offers %q, want %q", version, got, want)
		}
	}
	if got, want := offered(QuorumProfiles, versions.Oldest, gated), "core,cluster,quorum,keep,ping,hello,resume,share"; got != want {
		t.Errorf("a node beside aa8c2a8 offers %q, and that release %q", got, want)
	}
}
