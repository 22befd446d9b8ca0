package documents

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	links    = regexp.MustCompile(`\]\(([^()\s]+)\)`)
	ourSite  = regexp.MustCompile(`^https://github\.com/stile-lock/stile/(?:blob|tree)/main/`)
	headings = regexp.MustCompile(`(?m)^#+ (.+)$`)
	noAnchor = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	goFiles  = regexp.MustCompile("`([a-z_/]+\\.go)`")
)

// TestLinks checks that each link of a document leads to a file, and to a heading
// if it names one. READMEs that registries show link to the repository by its URL.
func TestLinks(t *testing.T) {
	texts := documents(t)
	for path, text := range texts {
		for _, m := range links.FindAllStringSubmatch(text, -1) {
			file, anchor, _ := strings.Cut(m[1], "#")
			to := path
			switch {
			case ourSite.MatchString(file):
				to = filepath.Clean(ourSite.ReplaceAllString(file, ""))
			case strings.Contains(file, ":"):
				continue // of another site
			case file != "":
				to = filepath.Join(filepath.Dir(path), file)
			}
			if _, err := os.Stat(to); err != nil {
				t.Errorf("%s links to %s, which is not there", path, m[1])
			} else if anchor != "" && !hasAnchor(texts[to], anchor) {
				t.Errorf("%s links to %s, and there is no such heading", path, m[1])
			}
		}
	}
}

// TestPagesAreListed checks that the README leads to each page of the manual, and
// CONTRIBUTING.md to each of its internals.
func TestPagesAreListed(t *testing.T) {
	texts := documents(t)
	lists := map[string]string{"docs": "README.md", "docs/internals": "CONTRIBUTING.md"}
	for path := range texts {
		if list, ok := lists[filepath.Dir(path)]; ok && !strings.Contains(texts[list], "]("+path) {
			t.Errorf("%s has no link to %s", list, path)
		}
	}
}

// anchorOf returns the anchor that GitHub gives a heading.
func anchorOf(heading string) string {
	return strings.ReplaceAll(noAnchor.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

// hasAnchor reports whether a heading of the text has the anchor.
func hasAnchor(text, anchor string) bool {
	for _, m := range headings.FindAllStringSubmatch(text, -1) {
		if anchorOf(m[1]) == anchor {
			return true
		}
	}
	return strings.Contains(text, `<a id="`+anchor+`"></a>`)
}

// TestNamedFiles checks that the files exist through which the documents lead a
// reader of the code. Those of the server are named from server/internal on.
func TestNamedFiles(t *testing.T) {
	texts := documents(t)
	pages := map[string]int{"architecture.md": 10, "edge-cases.md": 10, "priority-failover.md": 10, "quorum.md": 10, "formats.md": 3}
	for page, least := range pages {
		path := "docs/internals/" + page
		named := goFiles.FindAllStringSubmatch(texts[path], -1)
		if len(named) < least {
			t.Errorf("%s names only %d files", path, len(named))
		}
		for _, m := range named {
			_, inRoot := os.Stat(m[1])
			_, inServer := os.Stat(filepath.Join("server/internal", m[1]))
			if inRoot != nil && inServer != nil {
				t.Errorf("%s names %s, which is not there", path, m[1])
			}
		}
	}
}
