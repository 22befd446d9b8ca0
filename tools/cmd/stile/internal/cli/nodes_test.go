package cli

import (
	"testing"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
)

func TestReplicationMode(t *testing.T) {
	for want, modes := range map[string][2]string{
		"Replication mode: quorum":                {"quorum", "quorum"},
		"Replication mode: sync at a, async at b": {"sync", "async"},
	} {
		got := replicationMode([]adminapi.Answer[adminapi.Status]{
			{Got: &adminapi.Status{Addr: "a", Replication: modes[0]}},
			{Addr: "unreachable"},
			{Got: &adminapi.Status{Addr: "b", Replication: modes[1]}},
		})
		if got != want {
			t.Errorf("%q: got %q, want %q", modes, got, want)
		}
	}
}
