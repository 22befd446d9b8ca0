package documents

import (
	"errors"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/need"
)

var codeBlock = regexp.MustCompile("(?ms)^```.*?^```$")

// All paths begin at the root of the repository.
func TestMain(m *testing.M) {
	err := os.Chdir("../../..")
	if err != nil {
		log.Fatal(err)
	}
	m.Run()
}

func git(t *testing.T, args ...string) string {
	t.Helper()
	// The clone may belong to another user, whose tests this user runs anyway.
	trust := []string{"-c", "safe.directory=*"}
	text, err := exec.CommandContext(t.Context(), "git", append(trust, args...)...).Output()
	if err != nil {
		need.SkipOrFail(t, "git ", args[0], ": ", err, ". This test needs a clone with its whole history: git fetch --unshallow")
	}
	return string(text)
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// sources returns the text of each tracked file that matches one of git's patterns, by its path.
// Other files may be the user's own, such as those of a virtual environment.
func sources(t *testing.T, patterns ...string) map[string]string {
	t.Helper()
	paths := git(t, append([]string{"ls-files", "-z", "--"}, patterns...)...)
	texts := make(map[string]string)
	for path := range strings.SplitSeq(strings.TrimSuffix(paths, "\x00"), "\x00") {
		text, err := os.ReadFile(path)
		if err == nil {
			texts[path] = string(text)
		} else if !errors.Is(err, fs.ErrNotExist) { // removed, and not yet committed
			t.Fatal(err)
		}
	}
	if len(texts) < 10 {
		t.Fatalf("only %d files match %q", len(texts), patterns)
	}
	return texts
}

// documents returns each Markdown file without its blocks of code.
func documents(t *testing.T) map[string]string {
	t.Helper()
	texts := sources(t, "*.md")
	for path, text := range texts {
		texts[path] = codeBlock.ReplaceAllString(text, "")
	}
	return texts
}
