// Package releases tells this project's compatibility tests which commits are releases, and which
// breaking changes the changelog explains.
package releases

import (
	_ "embed"
	"regexp"
	"slices"
)

//go:embed releases.txt
var list string

var commits = regexp.MustCompile(`(?m)^[0-9a-f]+`).FindAllString(list, -1)

// Latest returns the commit of the latest release, the only one whose programs the tests run.
func Latest() string { return commits[len(commits)-1] }

// Since returns the release first and all later ones, oldest first, for the tests of stored data.
// It panics if first is no release.
func Since(first string) []string {
	i := slices.Index(commits, first)
	if i < 0 {
		panic("releases.txt does not list " + first)
	}
	return slices.Clone(commits[i:])
}
