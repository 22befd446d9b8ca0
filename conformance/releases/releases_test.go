package releases

import (
	"os"
	"testing"
)

// Only a release's own programs can write the files that later releases must read.
func TestEachReleaseHasItsData(t *testing.T) {
	const stored, certificate = "server/e2e/cluster/testdata/stored/", "conformance/cmd/stile-conformance/testdata/certificate-"
	for _, data := range []struct{ since, prefix, suffix string }{
		{"37bce33", stored, "-lone"},
		{"aa8c2a8", stored, "-quorum"},
		{"aa8c2a8", stored, "-quorum-three"},
		{"27520dbd", stored, "-priority-three"},
		{"7eae1296", certificate, "-basic.json"},
		{"7eae1296", certificate, "-client.json"},
	} {
		for _, commit := range Since(data.since) {
			wantData(t, commit, data.prefix+commit+data.suffix)
		}
	}
	const lastWithoutStoredTable = "9e581772"
	for _, commit := range Since(lastWithoutStoredTable)[1:] {
		wantData(t, commit, stored+commit+"-sync")
		wantData(t, commit, stored+commit+"-sync-three")
	}
}

func wantData(t *testing.T, commit, path string) {
	t.Helper()
	_, err := os.Stat("../../" + path)
	if err != nil {
		t.Errorf("release %s lacks %s. Run: python3 conformance/releases/record.py %[1]s", commit, path)
	}
}
