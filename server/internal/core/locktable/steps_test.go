package locktable

import (
	"cmp"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// Times depend on what else the machine does, so a test of growth counts steps. A step is a round of a loop, or an
// element that is copied or given to package slices. The counters are only in a copy of the source that the test compiles.
var (
	countsSteps bool // this program is that copy
	stepsTaken  int
)

// stepForEach counts a step for each element of its argument. Only the copy calls it.
//
//nolint:unused // see above
func stepForEach[T any](elements T) T {
	v := reflect.ValueOf(elements)
	if v.Kind() == reflect.Slice || v.Kind() == reflect.String {
		stepsTaken += v.Len()
	}
	return elements
}

// rerunCountingSteps runs the test in a copy of the package that counts its steps. Of the other tests, the copy
// has only those of testFile, because they would take most of the time to compile.
func rerunCountingSteps(t *testing.T, testFile string) {
	t.Helper()
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	names, err := filepath.Glob("*.go")
	check(err)
	copies := map[string]string{}
	for _, name := range names {
		if name == testFile || name == "steps_test.go" {
			continue
		}
		if strings.HasSuffix(name, "_test.go") {
			copies[name] = ""
			continue
		}
		source, err := withCounters(name)
		check(err)
		copies[name] = filepath.Join(dir, name)
		check(os.WriteFile(copies[name], source, 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": copies})
	check(err)
	overlayFile := filepath.Join(dir, "overlay.json")
	check(os.WriteFile(overlayFile, overlay, 0o600))

	// The invariants look at the whole table, so the empty list of tags overrides any in GOFLAGS.
	run := exec.CommandContext(t.Context(), "go", "test", "-overlay", overlayFile, "-tags=", "-vet=off", "-v", "-run", "^"+t.Name()+"$", ".")
	output, err := run.CombinedOutput()
	t.Logf("with counters:\n%s", output)
	check(err)
	if !strings.Contains(string(output), "--- PASS: "+t.Name()) {
		t.Error("the copy did not run the test")
	}
}

// withCounters returns a source file that counts its steps. Its lines keep their numbers.
func withCounters(name string) ([]byte, error) {
	source, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, source, 0)
	if err != nil {
		return nil, err
	}
	type insertion struct {
		at   token.Pos
		text string
	}
	insertions := []insertion{{file.FileEnd, "\nfunc init() { countsSteps = true }\n"}}
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.ForStmt:
			insertions = append(insertions, insertion{node.Body.Lbrace + 1, "stepsTaken++;"})
		case *ast.RangeStmt:
			insertions = append(insertions, insertion{node.Body.Lbrace + 1, "stepsTaken++;"})
		case *ast.CallExpr:
			elements := elementsOf(node)
			if elements != nil {
				insertions = append(insertions, insertion{elements.Pos(), "stepForEach("}, insertion{elements.End(), ")"})
			}
		}
	}
	slices.SortFunc(insertions, func(a, b insertion) int { return cmp.Compare(b.at, a.at) })
	for _, in := range insertions {
		source = slices.Insert(source, int(in.at-file.FileStart), []byte(in.text)...)
	}
	return source, nil
}

// elementsOf returns the argument whose elements a call may visit one by one, or nil.
func elementsOf(call *ast.CallExpr) ast.Expr {
	function := types.ExprString(call.Fun)
	switch {
	case function == "copy", function == "append" && call.Ellipsis.IsValid():
		return call.Args[1]
	case !strings.HasPrefix(function, "slices."), strings.HasPrefix(function, "slices.BinarySearch"):
		return nil
	}
	// The holders of a key are a sorted slice by design: there are at most protocol.AnyShare, and one memmove shifts them.
	shifts := function == "slices.Insert" || function == "slices.Delete"
	if shifts && types.ExprString(call.Args[0]) == "q.others" {
		return nil
	}
	return call.Args[0]
}
