package vet

import (
	"go/ast"
	gotoken "go/token"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/passes/inspect"
	"golang.org/x/tools/go/ast/inspector"
)

// DeadRelease reports releases with a context that is cancelled by then.
var DeadRelease = &analysis.Analyzer{
	Name: "deadrelease",
	Doc: `report releases with a context that is cancelled by then

Release waits for the server's answer as long as its context allows. With one that
is cancelled already it doesn't wait, and a program that ends right then may leave
the lock held until its lease ends:

	defer lock.Release(ctx)
	defer cancel() // runs first

Write context.WithoutCancel(ctx): Release has a limit of its own, five seconds. To
suppress a report, write a comment with the reason:

	//stile:meant the lease is short`,
	URL:      page + "deadrelease",
	Requires: []*analysis.Analyzer{inspect.Analyzer},
	Run:      deadRelease,
}

func deadRelease(pass *analysis.Pass) (any, error) {
	info := pass.TypesInfo
	for _, cur := range calls(pass, releases...) {
		call := cur.Node().(*ast.CallExpr)
		if len(call.Args) == 0 || meant(pass, "meant", call) {
			continue
		}
		report := func(why ast.Node) {
			pass.ReportRangef(call.Args[0], "this context is cancelled when Release runs, by line %d: Release does not wait for the server's answer", pass.Fset.Position(why.Pos()).Line)
		}
		if of, ok := ast.Unparen(call.Args[0]).(*ast.CallExpr); ok && slices.Contains(contexts, called(info, of)) && slices.Contains(ownReleases, called(info, call)) {
			if variable(info, of.Fun.(*ast.SelectorExpr).X) == variable(info, call.Fun.(*ast.SelectorExpr).X) {
				pass.ReportRangef(of, "this context of the lock ends with Release itself, which then does not wait for the server's answer")
			}
			continue
		}
		ctx := variable(info, call.Args[0])
		if ctx == nil {
			continue
		}
		stmt, list, i := inList(cur)
		if stmt == nil {
			continue
		}
		_, deferred := stmt.(*ast.DeferStmt)
		if deferred {
			// Deferred calls run last in, first out, after all other statements.
			for _, later := range list[i+1:] {
				if assigns(info, later, ctx) {
					break
				}
				if d, ok := later.(*ast.DeferStmt); ok && cancels(info, function(cur), d.Call, ctx) || ends(info, function(cur), later, ctx) {
					report(later)
					break
				}
			}
			continue
		}
		for _, before := range slices.Backward(list[:i]) {
			if assigns(info, before, ctx) {
				break
			}
			if ends(info, function(cur), before, ctx) {
				report(before)
				break
			}
		}
	}
	return nil, nil
}

// inList returns the statement around cur, its list, and its index. It returns nil
// if the call may run later, or not at all.
func inList(cur inspector.Cursor) (ast.Stmt, []ast.Stmt, int) {
	for at := range cur.Enclosing((*ast.BlockStmt)(nil), (*ast.CaseClause)(nil), (*ast.CommClause)(nil), (*ast.FuncLit)(nil), (*ast.GoStmt)(nil)) {
		var list []ast.Stmt
		switch n := at.Node().(type) {
		case *ast.BlockStmt:
			list = n.List
		case *ast.CaseClause:
			list = n.Body
		case *ast.CommClause:
			list = append([]ast.Stmt{n.Comm}, n.Body...) // what it has received
		}
		i := slices.IndexFunc(list, func(s ast.Stmt) bool { return s.Pos() <= cur.Node().Pos() && cur.Node().Pos() < s.End() })
		if i < 0 {
			return nil, nil, 0
		}
		return list[i], list, i
	}
	return nil, nil, 0
}

// ends reports whether ctx is certainly cancelled after the statement: it calls its
// cancel function, or waits for its end.
func ends(info *types.Info, fn inspector.Cursor, stmt ast.Stmt, ctx *types.Var) bool {
	s, ok := stmt.(*ast.ExprStmt)
	if !ok {
		return false
	}
	if call, ok := s.X.(*ast.CallExpr); ok {
		return cancels(info, fn, call, ctx)
	}
	receive, ok := s.X.(*ast.UnaryExpr)
	if !ok || receive.Op != gotoken.ARROW {
		return false
	}
	done, ok := receive.X.(*ast.CallExpr)
	return ok && called(info, done) == "(context.Context).Done" && variable(info, done.Fun.(*ast.SelectorExpr).X) == ctx
}

// cancels reports whether a call is that of the function which context.WithCancel
// and the like returned together with ctx.
func cancels(info *types.Info, fn inspector.Cursor, call *ast.CallExpr, ctx *types.Var) (yes bool) {
	cancel := variable(info, call.Fun)
	if cancel == nil {
		return false
	}
	made := 0 // how often ctx, or its cancel function, gets a value
	for cur := range fn.Preorder((*ast.AssignStmt)(nil)) {
		assign := cur.Node().(*ast.AssignStmt)
		if assigns(info, assign, cancel) || assigns(info, assign, ctx) {
			made++
			from, ok := assign.Rhs[0].(*ast.CallExpr)
			name := ""
			if ok {
				name = called(info, from)
			}
			yes = (strings.HasPrefix(name, "context.With") || name == "os/signal.NotifyContext") && variable(info, assign.Lhs[0]) == ctx
		}
	}
	return yes && made == 1
}

// assigns reports whether v gets a new value somewhere in n.
func assigns(info *types.Info, n ast.Node, v *types.Var) (yes bool) {
	ast.Inspect(n, func(n ast.Node) bool {
		if assign, ok := n.(*ast.AssignStmt); ok {
			yes = yes || slices.ContainsFunc(assign.Lhs, func(e ast.Expr) bool { return variable(info, e) == v })
		}
		return !yes
	})
	return yes
}
