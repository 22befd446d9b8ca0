package releases

import (
	"os"
	"slices"
	"testing"
)

func TestSample(t *testing.T) {
	defer func() { commits, clusterVersions = parse(list) }()
	commits, clusterVersions = parse("# a comment\na 0\nb 1\nc 1\nd 2\ne 2\nf 2\n")
	for _, c := range []struct {
		all, first string
		want       []string
	}{
		{"", "a", []string{"a", "b", "d", "f"}},
		{"", "d", []string{"d", "f"}},
		{"true", "b", []string{"b", "c", "d", "e", "f"}},
	} {
		t.Setenv("ALL_RELEASES", c.all)
		got := Sample(c.first)
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// Only a release's own programs can write the files that later releases must read.
func TestEachReleaseHasItsData(t *testing.T) {
	const stored, certificate = "cluster/testdata/stored/", "cmd/stile-conformance/testdata/certificate-"
	for _, data := range []struct{ since, prefix, suffix string }{
		{"37bce33", stored, "-lone"},
		{"aa8c2a8", stored, "-quorum"},
		{"aa8c2a8", stored, "-quorum-three"},
		{"27520dbd", stored, "-priority-three"},
		{"7eae1296", certificate, "-basic.json"},
		{"7eae1296", certificate, "-client.json"},
	} {
		for _, commit := range Since(data.since) {
			path := data.prefix + commit + data.suffix
			_, err := os.Stat("../" + path)
			if err != nil {
				t.Errorf("release %s lacks conformance/%s. Run: python3 conformance/releases/record.py %[1]s", commit, path)
			}
		}
	}
}
