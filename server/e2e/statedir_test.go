package e2e

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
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

// A clone of a project would skip the jobs whose records were committed with it.
func TestTheDefaultStateDirectoryStaysOutOfGit(t *testing.T) {
	t.Parallel()
	project := t.TempDir()
	ignore := filepath.Join(project, "stile-state", ".gitignore")
	run := func() (logged string) {
		cmd := exec.Command(stiled, "--listen=127.0.0.1:0", "--admin=off")
		cmd.Dir, cmd.Env = project, rig.Environ()
		p := launch(t, cmd)
		p.waitFor("stiled serves")
		p.kill()
		text, err := os.ReadFile(ignore)
		if err != nil || !strings.HasSuffix(string(text), "\n*\n") {
			t.Errorf("the .gitignore is %q, %v", text, err)
		}
		return p.stderr()
	}
	isNew := regexp.MustCompile(`begins without locks" dir=\S+stile-state`)
	if logged := run(); !isNew.MatchString(logged) {
		t.Errorf("the first start has logged:\n%s", logged)
	}
	must(t, os.Remove(ignore)) // as in a directory of an earlier release
	if logged := run(); isNew.MatchString(logged) {
		t.Errorf("the second start has logged:\n%s", logged)
	}
}
