package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stile-lock/stile/server/internal/settings/userfile"
)

// linksAmong finds the files that are symbolic links to another one of them, and returns the index of
// that one for each. By such a link a team could claim a secret that it does not even know.
func linksAmong(files []userfile.File) map[int]int {
	withContent := map[string][]int{}
	for i, f := range files {
		if f.Err == nil {
			withContent[string(f.Raw)] = append(withContent[string(f.Raw)], i)
		}
	}
	linksTo := map[int]int{}
	for i, f := range files {
		if f.Path == nil {
			continue
		}
		for _, other := range withContent[string(f.Raw)] {
			if os.SameFile(f.Info, files[other].Info) && takesFrom(f.Path, files[other].Path) {
				linksTo[i] = other
				break
			}
		}
	}
	return linksTo
}

// takesFrom reports whether a link gets its file from another name of that file. The other name may be a
// link too, which is how Kubernetes and many secret managers deliver a file.
func takesFrom(link, other []string) bool {
	switch {
	case other == nil, slices.Contains(link[1:], other[0]):
		return true
	case slices.Contains(other[1:], link[0]):
		return false
	}
	return directoryDepth(link) < directoryDepth(other)
}

// directoryDepth is 0 for a link whose file lies outside the link's directory. Otherwise it is greater the deeper
// that directory is.
func directoryDepth(path []string) int {
	dir, _ := filepath.Split(path[0])
	if !strings.HasPrefix(path[len(path)-1], dir) {
		return 0
	}
	return len(dir)
}
