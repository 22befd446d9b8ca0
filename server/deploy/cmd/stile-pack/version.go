package main

import (
	"fmt"
	"regexp"
)

// version is one version in two spellings.
type version struct {
	semver string // for npm, Maven and Cargo
	pep440 string // for Python
}

const number = `(?:0|[1-9][0-9]{0,8})`

var versions = regexp.MustCompile(`^v?(` + number + `\.` + number + `\.` + number + `)` +
	`(?:-(alpha|beta|rc)\.(` + number + `)|-(?:snapshot|source\.[0-9]+\.[0-9]+)\.g?([0-9a-f]{7,40}))?$`)

// parseVersion takes a tag or goreleaser's name of a snapshot. It refuses the
// pre-releases that one of the registries can't spell, or would sort differently.
func parseVersion(text string) (version, error) {
	m := versions.FindStringSubmatch(text)
	if m == nil {
		return version{}, fmt.Errorf("%q is not a version for all registries; write vX.Y.Z, or add -alpha.N, -beta.N or -rc.N", text)
	}
	base, commit := m[1], m[4]
	stage, n := m[2], m[3]
	switch {
	case stage != "":
		return version{base + "-" + stage + "." + n, base + map[string]string{"alpha": "a", "beta": "b", "rc": "rc"}[stage] + n}, nil
	case commit != "":
		// Without the g, a hash of digits would be a number, which can't begin with 0.
		// PyPI refuses a version with a plus, so nobody publishes a snapshot by mistake.
		return version{base + "-snapshot.g" + commit, base + ".dev0+g" + commit}, nil
	}
	return version{base, base}, nil
}
