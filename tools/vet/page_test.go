package vet_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/analysis/checker"
	"golang.org/x/tools/go/packages"

	"github.com/stile-lock/stile/tools/vet"
)

// recipe returns the only fenced block of a page that contains the phrase.
func recipe(t *testing.T, page, phrase string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", page))
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, block := range regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```").FindAllStringSubmatch(string(text), -1) {
		if strings.Contains(block[1], phrase) {
			found = append(found, block[1])
		}
	}
	if len(found) != 1 {
		t.Fatalf("%s has %d blocks with %q", page, len(found), phrase)
	}
	return found[0]
}

// fragment is a file with one block of the page, and with the names that the blocks use.
const fragment = `package page

import (
	"context"
	"database/sql"
	"time"

	"github.com/stile-lock/stile/client"
)

func _(ctx context.Context, c *client.Client, db *sql.DB, lock *client.Lock, work func() error, _ time.Time) error {
	{
		%s
	}
	return nil
}
`

func TestEachMistakeOfThePageIsReportedUntilItIsFixed(t *testing.T) {
	const acquire = "lock, err := c.Acquire(ctx, \"k\")\nif err != nil { return err }\n"
	lost := recipe(t, "tools/vet/README.md", "the lock is still held here")
	dead := recipe(t, "tools/vet/README.md", "runs first")
	unused := recipe(t, "tools/vet/README.md", "never saw the token")
	kept := acquire + recipe(t, "tools/vet/README.md", "//stile:kept") + "return err }\nreturn nil"
	cases := []struct{ mistake, analyzer, old, fix string }{
		{lost, "lostlock", "if err := work()", "defer lock.Release(context.WithoutCancel(ctx))\nif err := work()"},
		{dead, "deadrelease", "Release(ctx)", "Release(context.WithoutCancel(ctx))"},
		{
			strings.Replace(unused, "_ *client.Lock", "lock *client.Lock", 1), "unusedtoken",
			`WHERE id = 42"`, `, token = $1 WHERE id = 42 AND token <= $1", lock.Token()`,
		},
		{strings.Replace(kept, "//stile:kept", "// kept", 1), "lostlock", "// kept", "//stile:kept"},
	}
	files := map[string]string{}
	var want []string
	for i, c := range cases {
		files[fmt.Sprintf("mistake%d.go", i)] = c.mistake
		files[fmt.Sprintf("fixed%d.go", i)] = strings.Replace(c.mistake, c.old, c.fix, 1)
		want = append(want, fmt.Sprintf("mistake%d.go: %s", i, c.analyzer))
	}
	if got := analyze(t, files); !slices.Equal(got, want) {
		t.Errorf("the reports are %q, want %q", got, want)
	}
}

// analyze runs all analyzers on fragments, by their file names. It returns the file and the analyzer of each report.
func analyze(t *testing.T, fragments map[string]string) (reports []string) {
	t.Helper()
	dir, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	config := &packages.Config{
		Mode: packages.LoadAllSyntax, Dir: dir, Overlay: map[string][]byte{},
		Env: append(os.Environ(), "GOWORK="+filepath.Join(dir, "go.work"), "GOFLAGS=", "GOPROXY=off"),
	}
	for name, text := range fragments {
		config.Overlay[filepath.Join(dir, "page", name)] = fmt.Appendf(nil, fragment, text)
	}
	loaded, err := packages.Load(config, "./page")
	if err != nil || packages.PrintErrors(loaded) > 0 {
		t.Fatalf("the blocks don't compile: %v", err)
	}
	graph, err := checker.Analyze(vet.Analyzers, loaded, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, action := range graph.Roots {
		if action.Err != nil {
			t.Fatal(action.Err)
		}
		for _, d := range action.Diagnostics {
			file := action.Package.Fset.File(d.Pos).Name()
			reports = append(reports, filepath.Base(file)+": "+action.Analyzer.Name)
		}
	}
	slices.Sort(reports)
	return reports
}
