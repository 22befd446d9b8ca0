package e2e

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// listedFiles returns the names in the first column of a section's table.
func listedFiles(t *testing.T, page, heading string) (listed []string) {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + page)
	must(t, err)
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	for _, row := range regexp.MustCompile("(?m)^\\| `(.+?)` \\|").FindAllStringSubmatch(section, -1) {
		listed = append(listed, strings.Split(row[1], "`, `")...)
	}
	return listed
}

// An operator who cleans up takes a file that the manual does not list for rubbish.
func TestTheManualListsTheFilesOfTheStateDirectory(t *testing.T) {
	t.Parallel()
	listed := slices.Concat(
		listedFiles(t, "configuration.md", "The state directory"),
		listedFiles(t, "internals/edge-cases.md", "Other files of the state directory"))
	dir := t.TempDir()
	check := func() {
		must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
			must(t, err)
			isListed := slices.ContainsFunc(listed, func(pattern string) bool {
				matches, _ := path.Match(pattern, name) // a malformed pattern matches nothing
				return matches
			})
			switch {
			case isListed && strings.HasPrefix(entry.Name(), "discarded-"), slices.Contains(listed, name+"/"):
				return fs.SkipDir
			case !isListed && !entry.IsDir():
				t.Errorf("the manual does not list %s", name)
			}
			return nil
		}))
	}
	for _, mode := range []string{"sync", "quorum"} {
		startIn(t, dir, "--replication="+mode).kill()
		check()
		repair(t, 0, "", "--discard-log", "--state-dir="+dir)
		check()
	}
}
