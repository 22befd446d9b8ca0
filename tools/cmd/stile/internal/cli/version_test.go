package cli

import (
	"testing"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
)

func TestClusterVersion(t *testing.T) {
	for want, versions := range map[string][][2]int{
		"":                                {},
		"Cluster version: 2":              {{2, 2}, {2, 2}},
		"Cluster version: 1; b allows 2":  {{1, 1}, {1, 2}},
		"Cluster version: 1 at a, 2 at b": {{1, 1}, {2, 2}},
	} {
		nodes := []adminapi.Answer[adminapi.Status]{{}} // one does not answer
		for i, v := range versions {
			nodes = append(nodes, adminapi.Answer[adminapi.Status]{Got: &adminapi.Status{Addr: "ab"[i : i+1], ClusterVersion: v[0], MaxClusterVersion: v[1]}})
		}
		if got := clusterVersion(nodes); got != want {
			t.Errorf("%v: %q, want %q", versions, got, want)
		}
	}
}

func TestReleaseOf(t *testing.T) {
	for want, s := range map[string]*adminapi.Status{
		"v1.0.0":       {Version: "v1.0.0", Commit: "aa8c2a8"},
		"aa8c2a812345": {Version: "devel", Commit: "aa8c2a8123456789"},
		"devel":        {Version: "devel", Commit: "unknown"},
	} {
		if got := releaseOf(s); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
