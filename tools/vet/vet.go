// Package vet has the analyzers of stilevet, which report misuse of Stile's Go
// client. README.md beside it says what each of them reports. An analyzer that
// isn't certain is silent.
package vet

import (
	"flag"
	"go/ast"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/passes/inspect"
	"golang.org/x/tools/go/ast/inspector"
	"golang.org/x/tools/go/types/typeutil"
)

// Analyzers lists all analyzers.
var Analyzers = []*analysis.Analyzer{DeadRelease, LostLock, UnusedToken}

// What the analyzers check besides ordinary files; see Flags.
var inTests, inGenerated bool

// Flags registers the flags that all analyzers share.
func Flags(flags *flag.FlagSet) {
	flags.BoolVar(&inTests, "tests", false, "report misuse in tests, too")
	flags.BoolVar(&inGenerated, "generated", false, "report misuse in generated files, too")
}

const page = "https://github.com/stile-lock/stile/blob/main/tools/vet/README.md#"

// Functions of the client, as called names them.
var (
	acquires = []string{"(*client.Client).Acquire", "(*client.Client).TryAcquire", "(*client.Client).Resume", "(*client.Client).AcquireAll"}
	// These call a function while its lock is held.
	holding = []string{
		"(*client.Client).Do", "(*client.Client).DoAll", "(*client.Client).RunIfFree", "(*client.Client).Lead",
		"(*client.Client).RunOnce",
	}
	// These release their receiver.
	ownReleases = []string{"(*client.Lock).Release", "(*client.Locks).Release"}
	releases    = append([]string{"(*client.Client).Release"}, ownReleases...)
	// After these calls the holder must still release the lock.
	uses = []string{"(*client.Lock).Keep", "(*client.Lock).Renew", "(*client.Lock).Lease", "(*client.Lock).Key", "(*client.Locks).Keep"}
	// Guards check a lock's token, and keep nothing of the lock.
	guards = []string{
		"client/fence.Validate", "(*client/fence.Guard).Check", "(*client/fence.Guard).Do",
		"(client/fence/fencesql.Guard).Check", "(client/fence/fencesql.Guard).CheckRow", "(client/fence/fencesql.Guard).Do",
		"(*client/fence/fenceredis.Guard).Check", "(*client/fence/fenceredis.Guard).Do",
	}
)

var contexts = []string{"(*client.Lock).Context", "(*client.Locks).Context"}

const token = "(*client.Lock).Token"

// called is the full name of the function that a call certainly calls, such as
// "(*database/sql.DB).Exec"; those of Stile are named from the repository on. It
// is "" for a function value, a conversion or a builtin.
func called(info *types.Info, call *ast.CallExpr) string {
	fn, ok := typeutil.Callee(info, call).(*types.Func)
	if !ok {
		return ""
	}
	return strings.Replace(fn.Origin().FullName(), "github.com/stile-lock/stile/", "", 1)
}

// calls returns the calls of the named functions. By default it skips generated
// files, and tests, whose locks end with their servers.
func calls(pass *analysis.Pass, names ...string) (found []inspector.Cursor) {
	for file := range pass.ResultOf[inspect.Analyzer].(*inspector.Inspector).Root().Preorder((*ast.File)(nil)) {
		if !inGenerated && ast.IsGenerated(file.Node().(*ast.File)) || !inTests && strings.HasSuffix(pass.Fset.File(file.Node().Pos()).Name(), "_test.go") {
			continue
		}
		for cur := range file.Preorder((*ast.CallExpr)(nil)) {
			if slices.Contains(names, called(pass.TypesInfo, cur.Node().(*ast.CallExpr))) {
				found = append(found, cur)
			}
		}
	}
	return found
}

// variable is the variable that e names, nil if e is not just a variable's name.
func variable(info *types.Info, e ast.Expr) *types.Var {
	if id, ok := ast.Unparen(e).(*ast.Ident); ok {
		v, _ := info.ObjectOf(id).(*types.Var)
		return v
	}
	return nil
}

// function is the nearest function around cur.
func function(cur inspector.Cursor) inspector.Cursor {
	for fn := range cur.Enclosing((*ast.FuncDecl)(nil), (*ast.FuncLit)(nil)) {
		return fn
	}
	return cur
}

// meant reports whether a comment //stile:NAME REASON suppresses reports for the
// statement. It may be on the first or last line, or above.
func meant(pass *analysis.Pass, name string, n ast.Node) bool {
	line := func(pos ast.Node, end bool) int {
		if end {
			return pass.Fset.Position(pos.End()).Line
		}
		return pass.Fset.Position(pos.Pos()).Line
	}
	for _, file := range pass.Files {
		if n.Pos() < file.FileStart || file.FileEnd <= n.Pos() {
			continue
		}
		for _, group := range file.Comments {
			for _, c := range group.List {
				if d, ok := ast.ParseDirective(c.Pos(), c.Text); !ok || d.Tool != "stile" || d.Name != name || d.Args == "" {
					continue
				}
				if line(c, false) == line(n, false) || line(c, false) == line(n, true) || line(group, true)+1 == line(n, false) {
					return true
				}
			}
		}
	}
	return false
}
