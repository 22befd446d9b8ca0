package vet

import (
	"go/ast"
	"go/constant"
	"go/types"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/passes/inspect"
	"golang.org/x/tools/go/ast/inspector"
)

// UnusedToken reports writes under a lock whose token is never used.
var UnusedToken = &analysis.Analyzer{
	Name: "unusedtoken",
	Doc: `report writes under a lock whose token is never used

A holder that was paused for longer than its lease writes as if it still had the
lock. Only its token stops such a write:

	c.Do(ctx, "orders/42", func(ctx context.Context, _ *client.Lock) error {
		_, err := db.ExecContext(ctx, "UPDATE orders SET state = 'sent' WHERE id = 42")
		return err // nobody has seen the token
	})

A write that may come late, as it does no harm, has a comment with the reason:

	//stile:unfenced the next run writes the same again`,
	URL:      page + "unusedtoken",
	Requires: []*analysis.Analyzer{inspect.Analyzer},
	Run:      unusedToken,
}

func unusedToken(pass *analysis.Pass) (any, error) {
	for _, cur := range calls(pass, holding...) {
		for _, arg := range cur.Node().(*ast.CallExpr).Args {
			if fn, ok := arg.(*ast.FuncLit); ok {
				unseen(pass, cur, fn.Body.List)
			}
		}
	}
	for _, cur := range calls(pass, acquires...) {
		stmt, list, i := inList(cur)
		assign, ok := stmt.(*ast.AssignStmt)
		if !ok {
			continue
		}
		for j, later := range list[i:] {
			d, ok := later.(*ast.DeferStmt)
			if !ok || !slices.Contains(ownReleases, called(pass.TypesInfo, d.Call)) {
				continue
			}
			if variable(pass.TypesInfo, d.Call.Fun.(*ast.SelectorExpr).X) == variable(pass.TypesInfo, assign.Lhs[0]) {
				unseen(pass, cur, list[i+j+1:])
			}
		}
	}
	return nil, nil
}

// unseen reports the first write in the statements that run under the lock of the
// call at cur, unless they may check a token.
func unseen(pass *analysis.Pass, cur inspector.Cursor, held []ast.Stmt) {
	around := cur
	for fn := range cur.Enclosing((*ast.FuncDecl)(nil), (*ast.FuncLit)(nil)) {
		around = fn // the outermost in the end
	}
	if len(held) == 0 || meant(pass, "unfenced", cur.Node()) || fenced(pass.TypesInfo, around.Node(), held) {
		return
	}
	reported := false
	for _, stmt := range held {
		ast.Inspect(stmt, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok && !reported && unfenced(statement(pass.TypesInfo, call)) && !meant(pass, "unfenced", call) {
				pass.ReportRangef(call, "this write is not fenced: nothing uses the lock's token, so a holder that lost its lease can still write")
				reported = true
			}
			return !reported
		})
	}
}

// fenced reports whether a token may be checked: by a guard anywhere in fn,
// or by what the statements do with a lock or a grant, except for using it.
func fenced(info *types.Info, fn ast.Node, held []ast.Stmt) (yes bool) {
	harmless := map[ast.Node]bool{}
	ast.Inspect(fn, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			name := called(info, n)
			yes = yes || slices.Contains(guards, name) || name == "client/fence.NewGrant"
			if sel, ok := n.Fun.(*ast.SelectorExpr); ok && (slices.Contains(uses, name) || slices.Contains(contexts, name)) {
				harmless[sel.X] = true
			}
		case *ast.Ident:
			v, ok := info.Uses[n].(*types.Var)
			yes = yes || ok && held[0].Pos() <= n.Pos() && n.Pos() < held[len(held)-1].End() && !harmless[n] &&
				strings.Contains(v.Type().String(), "stile-lock/stile/client")
		}
		return !yes
	})
	return yes
}

var (
	writing = regexp.MustCompile(`(?i)^\s*(UPDATE|INSERT|DELETE|MERGE|REPLACE)\s`)
	// guarded matches SQL that can reject a late write without a token.
	guarded = regexp.MustCompile(`(?i)\bON\s+(CONFLICT|DUPLICATE)\b|\bINSERT\s+(OR|IGNORE)\b|\bNOT\s+EXISTS\b|\bMATCHED\s+AND\b` +
		`|fence|token|version|revision|generation|epoch|etag|updated|modified|changed|timestamp|\bxmin\b|\b(row_?)?ver\b|\b(rev|seq|lsn)\b|_(ver|rev|seq)\b`)
	assigned = regexp.MustCompile(`([a-z_][a-z0-9_]*)["` + "`" + `\]]?\s*=`)
)

// statement is the SQL that a call runs, "" unless it is a constant.
func statement(info *types.Info, call *ast.CallExpr) string {
	if name := called(info, call); !strings.HasPrefix(name, "(*database/sql.") || !strings.Contains(name, ").Exec") {
		return ""
	}
	for _, arg := range call.Args[:min(2, len(call.Args))] {
		if v := info.Types[arg].Value; v != nil && v.Kind() == constant.String {
			return constant.StringVal(v)
		}
	}
	return ""
}

// unfenced reports whether nothing in a statement that writes may stop a late write.
func unfenced(statement string) bool {
	if !writing.MatchString(statement) || guarded.MatchString(statement) {
		return false
	}
	set, where, _ := strings.Cut(strings.ToLower(statement), " where ")
	for _, m := range assigned.FindAllStringSubmatch(set, -1) {
		if strings.Contains(where, m[1]) {
			return false // it compares what it sets: a late write finds the new value
		}
	}
	return true
}
