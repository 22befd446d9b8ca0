// Package releases tells this project's compatibility tests which commits are releases.
package releases

import (
	_ "embed"
	"fmt"
	"os"
	"slices"
	"strings"
)

//go:embed releases.txt
var list string

var commits, clusterVersions = parse(list)

func parse(list string) ([]string, map[string]int) {
	var commits []string
	versions := map[string]int{}
	for line := range strings.Lines(list) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		var commit string
		var version int
		_, err := fmt.Sscanln(line, &commit, &version)
		if err != nil {
			panic(fmt.Sprintf("releases.txt: %q is not a commit and a cluster version: %v", line, err))
		}
		commits = append(commits, commit)
		versions[commit] = version
	}
	return commits, versions
}

// Latest returns the commit of the latest release.
func Latest() string { return commits[len(commits)-1] }

// ClusterVersion returns the highest cluster version that a release speaks, or 0 if it has none.
func ClusterVersion(commit string) int { return clusterVersions[commit] }

// Since returns the release first and all later ones, oldest first. It panics if first is no release.
func Since(first string) []string {
	i := slices.Index(commits, first)
	if i < 0 {
		panic("releases.txt does not list " + first)
	}
	return slices.Clone(commits[i:])
}

// Sample returns those releases of [Since] that a test builds and runs: the oldest release of each cluster version,
// and the latest release. So a further release takes no further time. With ALL_RELEASES=true it leaves none out.
func Sample(first string) []string {
	if os.Getenv("ALL_RELEASES") == "true" {
		return Since(first)
	}
	return slices.DeleteFunc(Since(first), func(commit string) bool {
		i := slices.Index(commits, commit)
		repeatsVersion := i > 0 && clusterVersions[commits[i-1]] == clusterVersions[commit]
		return repeatsVersion && commit != Latest()
	})
}
