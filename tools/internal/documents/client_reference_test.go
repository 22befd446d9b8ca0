package documents

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// clientSource finds the names of one client by patterns, so that the tests need no toolchain
// but Go's. They notice a name that is gone, but not one that has moved to another type.
type clientSource struct {
	language string   // the heading of its column
	files    []string // globs, from the root of the repository
	declared []string // patterns whose group is a declared name
	errors   []string // patterns whose group is a public error
	standard []string // names from the language's standard library
	private  []string // errors that the patterns find, but that the package does not export
}

var clientSources = []clientSource{
	{
		language: "Python",
		files:    []string{"client/python/src/stile_lock/*.py"},
		declared: []string{`^ *(?:class|def|async def) (\w+)`, `^ +(\w+): `, `^ +self\.(\w+)(?::.*)? = `},
		errors:   []string{`^class ([A-Z]\w*)\((?:Exception|\w*Error|NotHeld|NotGranted|LeaseLost|Refused)\)`},
		standard: []string{"TypeError", "ValueError"},
		private:  []string{"HeldByOwnTransaction", "Unfinished"},
	},
	{
		language: "Go",
		files:    []string{"client/*.go", "client/fence/*.go", "server/stiletest/*.go"},
		declared: []string{`^(?:package|type|var|func(?: \(\w+ \*?[A-Z]\w*\))?) (\w+)`, `^\t([A-Z]\w*) `},
		errors:   []string{`^(?:\t|var )(Err[A-Z]\w*) +(?:error +)?=`, `^type ((?:[A-Z]\w*)?Error) `},
		standard: []string{"errors.ErrUnsupported"},
	},
	{
		language: "TypeScript",
		files:    []string{"client/typescript/src/*.ts"},
		declared: []string{`^export (?:async )?(?:class|function) (\w+)`, `^\t(?:declare |readonly |async \*?|get )*(\w+)(?:\??:|<|\(.*[{]$|\($)`},
		errors:   []string{`^export class (\w+) extends \w*Error\b`},
		standard: []string{"RangeError", "TypeError"},
	},
	{
		language: "Java",
		files: []string{
			"client/java/stile-lock/src/main/java/io/github/stilelock/*.java",
			"client/java/stile-lock/src/main/java/io/github/stilelock/jdbc/*.java",
			"client/java/stile-spring/src/main/java/io/github/stilelock/spring/WithLock.java",
			"client/java/stile-testing/src/main/java/io/github/stilelock/testing/*.java",
		},
		declared: []string{`^public .*(?:class|interface) (\w+)`, `^  public [^(\n]* (\w+)\(`},
		errors:   []string{`^public .*class (\w+Exception)\b`},
		standard: []string{"IllegalArgumentException"},
	},
	{
		language: "Rust",
		files:    []string{"client/rust/src/*.rs"},
		declared: []string{`^ *pub (?:async )?(?:fn|struct|enum|mod) (\w+)`, `^    ([A-Z]\w*)(?:\(.*\))?,$`},
		errors:   []string{`^pub (?:struct|enum) (\w*Error\w*)`},
	},
}

func TestManualNamesOnlyWhatTheClientsDeclare(t *testing.T) {
	for _, client := range clientSources {
		declared := captured(client.text(t), client.declared...)
		for _, page := range []string{"client-reference.md", "testing.md"} {
			for _, name := range client.column(t, page) {
				if slices.Contains(client.standard, name) {
					continue
				}
				for _, part := range captured(name, `(\w+)`) {
					if !slices.Contains(declared, part) {
						t.Errorf("%s has `%s`, but the %s client declares no %s", page, name, client.language, part)
					}
				}
			}
		}
	}
}

func TestClientReferenceHasEveryError(t *testing.T) {
	for _, client := range clientSources {
		source := client.text(t)
		public := captured(source, client.errors...)
		// Rust tells its errors apart by the variants of one enum.
		for _, variants := range captured(source, `(?s)^pub enum ErrorKind \{(.*?)^\}`) {
			public = append(public, captured(variants, `^    (\w+)`)...)
		}
		if len(public) < 10 {
			t.Errorf("the patterns find too few errors of the %s client: %v", client.language, public)
		}
		listed := captured(strings.Join(client.column(t, "client-reference.md"), " "), `(\w+)`)
		for _, name := range public {
			if !slices.Contains(listed, name) && !slices.Contains(client.private, name) {
				t.Errorf("client-reference.md lacks the error %s in its %s column", name, client.language)
			}
		}
	}
}

// text returns the client's source without its tests.
func (c clientSource) text(t *testing.T) string {
	t.Helper()
	var text strings.Builder
	for _, glob := range c.files {
		files, err := filepath.Glob(glob)
		if err != nil || len(files) == 0 {
			t.Fatalf("no file matches %s: %v", glob, err)
		}
		for _, file := range files {
			if !strings.HasSuffix(file, "_test.go") {
				text.WriteString(read(t, file))
			}
		}
	}
	return text.String()
}

// column returns the code spans under the client's heading, in all tables of a page.
func (c clientSource) column(t *testing.T, page string) []string {
	t.Helper()
	var spans []string
	for _, table := range captured(read(t, "docs/"+page), `((?:^\|.*\n)+)`) {
		header, rows, _ := strings.Cut(table, "\n")
		headings := strings.Split(header, "|")
		column := slices.Index(headings, " "+c.language+" ")
		if column < 0 {
			continue
		}
		for row := range strings.Lines(rows) {
			cells := strings.Split(row, "|")
			if len(cells) != len(headings) {
				t.Fatalf("%s has a row that doesn't fit its table: %s", page, row)
			}
			spans = append(spans, captured(cells[column], "`([^`]+)`")...)
		}
	}
	if len(spans) == 0 {
		t.Fatalf("%s has no column for %s", page, c.language)
	}
	return spans
}

// captured returns the first group of every match. In the patterns, ^ and $ match at each line.
func captured(text string, patterns ...string) []string {
	var groups []string
	for _, pattern := range patterns {
		for _, match := range regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(text, -1) {
			groups = append(groups, match[1])
		}
	}
	return groups
}
