package documents

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	sections  = regexp.MustCompile(`(?m)^#+ (\d+(?:\.\d+)*)\.? `)
	nextLine  = regexp.MustCompile(`\n\s*//\s*`) // within a comment
	citations = regexp.MustCompile(`([\w-]+\.md),? (?:sections? )?(\d+(?:\.\d+)*)`)
	undefined = regexp.MustCompile(`//[^\n]*\(section \d`)
	pageNames = regexp.MustCompile(`(?:\bdocs/(?:internals/)?)?\b\w[\w-]*\.md\b`)
	fileEntry = regexp.MustCompile(`(?m)^//   - \w+\.go`)
	fileNames = regexp.MustCompile(`\w+\.go\b`)
	variant   = regexp.MustCompile(`_(linux|unix|windows|other)(_test)?\.go$`)
)

// TestCitedSections checks that the numbered sections exist which comments
// cite: otherwise a reader looks for a rule in the wrong place.
func TestCitedSections(t *testing.T) {
	exists := map[string]bool{}
	for path, text := range documents(t) {
		for _, m := range sections.FindAllStringSubmatch(text, -1) {
			exists[filepath.Base(path)+" "+m[1]] = true
		}
	}
	cited := 0
	for path, text := range sources(t, "*.go", "*.py", "*.ts", "*.java", "*.rs") {
		if m := undefined.FindString(text); m != "" {
			t.Errorf("%s: %q names no document", path, m)
		}
		for _, m := range citations.FindAllStringSubmatch(nextLine.ReplaceAllString(text, " "), -1) {
			cited++
			if !exists[m[1]+" "+m[2]] {
				t.Errorf("%s cites %s, which is not there", path, m[0])
			}
		}
	}
	if cited < 50 {
		t.Errorf("only %d citations were found", cited)
	}
}

// TestCitedPages checks that the documents exist which comments, messages, alerts
// and scripts name.
func TestCitedPages(t *testing.T) {
	exists := map[string]bool{}
	for path := range documents(t) {
		exists[filepath.Base(path)] = true
		exists[path] = true
	}
	// The Makefile also names files that it writes.
	for path, text := range sources(t, ".", ":!Makefile") {
		if !strings.Contains(text, ".md") {
			continue
		}
		for _, name := range pageNames.FindAllString(text, -1) {
			if !exists[name] {
				t.Errorf("%s names %s, which is not there", path, name)
			}
		}
	}
}

// TestListedFiles checks the package comments that list their files: each is there, and
// none is missing. The variants of a file for one system need no entry.
func TestListedFiles(t *testing.T) {
	texts := sources(t, "*.go")
	lists := 0
	for path, text := range texts {
		comment, _, _ := strings.Cut(text, "\npackage ")
		if !fileEntry.MatchString(comment) {
			continue
		}
		lists++
		dir, listed := filepath.Dir(path), map[string]bool{}
		for _, name := range fileNames.FindAllString(comment, -1) {
			listed[name] = true
			if _, ok := texts[filepath.Join(dir, name)]; !ok {
				t.Errorf("%s lists %s, which is not there", path, name)
			}
		}
		for other := range texts {
			sameKind := strings.HasSuffix(other, "_test.go") == strings.HasSuffix(path, "_test.go")
			if name := filepath.Base(other); filepath.Dir(other) == dir && other != path && sameKind && !listed[name] && !variant.MatchString(name) {
				t.Errorf("%s does not list %s", path, name)
			}
		}
	}
	if lists < 5 {
		t.Errorf("only %d lists were found", lists)
	}
}
