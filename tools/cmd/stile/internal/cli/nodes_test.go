package cli

import (
	"slices"
	"testing"
	"time"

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

func TestCertificateLines(t *testing.T) {
	now := time.Date(2027, 1, 8, 12, 0, 0, 0, time.UTC)
	got := certificateLines([]adminapi.Answer[adminapi.Status]{
		{Got: &adminapi.Status{Addr: "a", CertificateExpires: now.AddDate(1, 0, 0)}},
		{Addr: "unreachable"},
		{Got: &adminapi.Status{Addr: "without TLS"}},
		{Got: &adminapi.Status{Addr: "b", CertificateExpires: now.Add(-time.Hour)}},
	}, now)
	want := []string{"The certificate of a expires on 2028-01-08 12:00 UTC, in 365d0h", "The certificate of b expired on 2027-01-08 11:00 UTC"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
