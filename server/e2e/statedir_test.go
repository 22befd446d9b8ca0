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

// An operator who cleans up takes a file that the manual does not list for rubbish.
func TestTheManualListsTheFilesOfTheStateDirectory(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/configuration.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## The state directory\n")
	section, _, _ = strings.Cut(section, "\n#")
	var listed []string
	for _, row := range regexp.MustCompile("(?m)^\\| `(.+?)` \\|").FindAllStringSubmatch(section, -1) {
		listed = append(listed, strings.Split(row[1], "`, `")...)
	}
	dir := t.TempDir()
	check := func() {
		must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
			must(t, err)
			isListed := slices.ContainsFunc(listed, func(pattern string) bool {
				matches, _ := path.Match(pattern, name) // a malformed pattern matches nothing
				return matches
			})
			switch {
			case isListed && strings.HasPrefix(entry.Name(), "discarded-"):
				return fs.SkipDir
			case !isListed && !entry.IsDir():
				t.Errorf("docs/configuration.md does not list %s", name)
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
