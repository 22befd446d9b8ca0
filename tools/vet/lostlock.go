package vet

import (
	"fmt"
	"go/ast"
	gotoken "go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/passes/ctrlflow"
	"golang.org/x/tools/go/analysis/passes/inspect"
	"golang.org/x/tools/go/ast/edge"
	"golang.org/x/tools/go/ast/inspector"
	"golang.org/x/tools/go/cfg"
)

// LostLock reports locks that are not released on some path.
var LostLock = &analysis.Analyzer{
	Name: "lostlock",
	Doc: `report locks that are not released on some path

A lock that nobody releases is held until its renewals and its lease have ended,
and everybody else waits for that long:

	lock, err := c.Acquire(ctx, "orders/42")
	if err != nil {
		return err
	}
	if err := work(); err != nil {
		return err // here it is still held
	}
	return lock.Release(ctx)

Write "defer lock.Release(ctx)" right after the check of err, or use Do. A lock
that is kept on purpose has a comment with the reason, at the acquire or at a
statement that the path passes:

	//stile:kept until the lease ends, so that no other machine runs the job again`,
	URL:      page + "lostlock",
	Requires: []*analysis.Analyzer{inspect.Analyzer, ctrlflow.Analyzer},
	Run:      lostLock,
}

func lostLock(pass *analysis.Pass) (any, error) {
	graphs := pass.ResultOf[ctrlflow.Analyzer].(*ctrlflow.CFGs)
	for _, cur := range calls(pass, acquires...) {
		stmt, lhs := cur.Parent(), []ast.Expr(nil)
		switch n := stmt.Node().(type) {
		case *ast.AssignStmt:
			lhs = n.Lhs
		case *ast.ValueSpec:
			for _, name := range n.Names {
				lhs = append(lhs, name)
			}
		}
		if len(lhs) != 2 || meant(pass, "kept", stmt.Node()) {
			continue
		}
		id, ok := lhs[0].(*ast.Ident)
		if !ok {
			continue
		}
		if id.Name == "_" {
			pass.ReportRangef(id, "the lock that %s returns is dropped: nobody can release it, and it is held until its lease ends", cur.Node().(*ast.CallExpr).Fun.(*ast.SelectorExpr).Sel.Name)
			continue
		}
		lock, _ := pass.TypesInfo.Defs[id].(*types.Var)
		if lock == nil {
			continue // a variable from before may be released by a statement from before
		}
		var graph *cfg.CFG
		fn := function(cur)
		switch n := fn.Node().(type) {
		case *ast.FuncDecl:
			graph = graphs.FuncDecl(n)
		case *ast.FuncLit:
			graph = graphs.FuncLit(n)
		}
		if graph == nil {
			continue
		}
		s := &search{pass: pass, lock: lock, err: variable(pass.TypesInfo, lhs[1]), acquire: stmt.Node(), gone: map[ast.Node]bool{}, seen: map[step]bool{}}
		s.find(fn)
		for _, b := range graph.Blocks {
			if i := slices.IndexFunc(b.Nodes, func(n ast.Node) bool { return n.Pos() <= id.Pos() && id.Pos() < n.End() }); i >= 0 {
				if end := s.walk(b, i+1, true); end != nil {
					where := "when the loop comes here again"
					if ret, ok := end.(*ast.ReturnStmt); ok {
						where = fmt.Sprintf("at the return on line %d", pass.Fset.Position(ret.Pos()).Line)
					}
					pass.ReportRangef(stmt.Node(), "the lock in %s is not released on every path: it is still held %s", lock.Name(), where)
				}
				break
			}
		}
	}
	return nil, nil
}

var compares = regexp.MustCompile(`(?i)^\s*(UPDATE|DELETE)\s`)

// A search follows the paths on which an acquire succeeded, to find one on which
// the lock is lost.
type search struct {
	pass      *analysis.Pass
	lock, err *types.Var
	acquire   ast.Node
	gone      map[ast.Node]bool // nodes that release the lock, pass it on, or may detect its loss
	seen      map[step]bool
}

type step struct {
	block *cfg.Block
	fresh bool // err still has the error of the acquire
}

// find marks the nodes that end a path: uses of the lock that let other code
// release it, and checks that may detect an expired lease.
func (s *search) find(fn inspector.Cursor) {
	info := s.pass.TypesInfo
	for cur := range fn.Preorder((*ast.Ident)(nil)) {
		switch v, _ := info.Uses[cur.Node().(*ast.Ident)].(*types.Var); {
		case v == nil:
		case v == s.lock && !s.remains(cur):
			s.gone[cur.Node()] = true
		case v.Pkg() != nil && v.Parent() == v.Pkg().Scope() && (v.Pkg().Path() == "context" || strings.HasSuffix(v.Pkg().Path(), "stile/client")):
			s.gone[cur.Node()] = v.Name() != "ErrTimeout" // such as client.ErrLeaseLost, context.Canceled
		}
	}
}

// remains reports whether the lock is certainly still to be released after what
// is done with it at cur.
func (s *search) remains(cur inspector.Cursor) bool {
	info := s.pass.TypesInfo
	kind, _ := cur.ParentEdge()
	parent := cur.Parent()
	switch kind {
	case edge.BinaryExpr_X, edge.BinaryExpr_Y:
		return true
	case edge.CallExpr_Args:
		return slices.Contains(guards, called(info, parent.Node().(*ast.CallExpr)))
	case edge.SelectorExpr_X:
		call, ok := parent.Parent().Node().(*ast.CallExpr)
		if !ok || call.Fun != parent.Node() {
			return false
		}
		name := called(info, call)
		if slices.Contains(uses, name) {
			return true
		}
		outer := parent.Parent().Parent()
		for {
			conversion, ok := outer.Node().(*ast.CallExpr)
			if !ok || !info.Types[conversion.Fun].IsType() {
				break
			}
			outer = outer.Parent()
		}
		by, ok := outer.Node().(*ast.CallExpr)
		if !ok {
			return false
		}
		switch to := called(info, by); {
		case slices.Contains(contexts, name):
			// A function that gets the lock may report its loss in its result.
			t, isTuple := info.TypeOf(by).(*types.Tuple)
			return !strings.HasPrefix(to, "context.") && (isTuple && t.Len() == 0 || types.Identical(info.TypeOf(by), types.Universe.Lookup("error").Type()))
		case name == token:
			// Any code with the token can release the lock, except logs and fenced writes.
			return strings.HasPrefix(to, "log.") || strings.HasPrefix(to, "log/slog.") || compares.MatchString(statement(info, by))
		}
	}
	return false
}

// ends reports whether the path ends at a node, or within it.
func (s *search) ends(n ast.Node) (yes bool) {
	ast.Inspect(n, func(n ast.Node) bool {
		yes = yes || s.gone[n]
		return !yes
	})
	return yes
}

func (s *search) mentionsErr(n ast.Node) (yes bool) {
	ast.Inspect(n, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok && s.err != nil {
			yes = yes || s.pass.TypesInfo.ObjectOf(id) == s.err
		}
		return !yes
	})
	return yes
}

// walk follows a path from the i-th node of b. It returns the node at which the
// lock certainly leaks, or nil.
func (s *search) walk(b *cfg.Block, i int, fresh bool) ast.Node {
	var cond ast.Expr
	for ; i < len(b.Nodes); i++ {
		n := b.Nodes[i]
		if n.Pos() <= s.acquire.Pos() && s.acquire.End() <= n.End() {
			return n // in a loop
		}
		if s.ends(n) || meant(s.pass, "kept", n) {
			return nil
		}
		if _, ok := n.(*ast.ReturnStmt); ok {
			return n
		}
		if i == len(b.Nodes)-1 && len(b.Succs) == 2 {
			if cond, _ = n.(ast.Expr); cond != nil {
				break
			}
		}
		if fresh && s.mentionsErr(n) {
			assign, ok := n.(*ast.AssignStmt)
			if !ok || slices.ContainsFunc(assign.Rhs, func(e ast.Expr) bool { return s.mentionsErr(e) }) {
				return nil // the error may be checked under another name
			}
			fresh = false
		}
	}
	taken := free
	if cond != nil {
		if taken = s.eval(cond, fresh); taken == unclear {
			return nil
		}
	}
	for i, next := range b.Succs {
		if i == 0 && taken == no || i == 1 && (taken == yes || taken == free && s.passesBy(b.Succs[0])) {
			continue
		}
		if key := (step{next, fresh}); !s.seen[key] {
			s.seen[key] = true
			if end := s.walk(next, 0, fresh); end != nil {
				return end
			}
		}
	}
	return nil
}

// passesBy reports whether a path skips a statement that ends other paths, and
// rejoins them. Such a path may be impossible: the condition may repeat later, or
// a loop may always run.
func (s *search) passesBy(body *cfg.Block) bool {
	switch stmt := body.Stmt.(type) {
	case *ast.ForStmt:
		return body.Kind == cfg.KindForBody && s.ends(stmt.Body)
	case *ast.RangeStmt:
		return s.ends(stmt.Body)
	case *ast.IfStmt:
		list := stmt.Body.List
		if body.Kind != cfg.KindIfThen || len(list) == 0 || !s.ends(stmt.Body) {
			return false
		}
		switch list[len(list)-1].(type) {
		case *ast.ReturnStmt, *ast.BranchStmt:
			return false
		}
		return true
	}
	return false
}

// A truth is the value that a condition has after an acquire that succeeded.
type truth int

const (
	free truth = iota // either
	yes
	no
	unclear // depends on the acquire in a way that is not understood
)

func (t truth) not() truth { return map[truth]truth{yes: no, no: yes, free: free, unclear: unclear}[t] }

func (s *search) eval(e ast.Expr, fresh bool) truth {
	info := s.pass.TypesInfo
	switch e := ast.Unparen(e).(type) {
	case *ast.UnaryExpr:
		if e.Op == gotoken.NOT {
			return s.eval(e.X, fresh).not()
		}
	case *ast.BinaryExpr:
		x, y := e.X, e.Y
		switch e.Op {
		case gotoken.LOR:
			return s.eval(&ast.BinaryExpr{X: &ast.UnaryExpr{Op: gotoken.NOT, X: x}, Op: gotoken.LAND, Y: &ast.UnaryExpr{Op: gotoken.NOT, X: y}}, fresh).not()
		case gotoken.LAND:
			both := []truth{s.eval(x, fresh), s.eval(y, fresh)}
			for _, t := range []truth{no, unclear, free} {
				if slices.Contains(both, t) {
					return t
				}
			}
			return yes
		case gotoken.EQL, gotoken.NEQ:
			if info.Types[x].IsNil() {
				x, y = y, x
			}
			v := variable(info, x)
			if v == nil || !info.Types[y].IsNil() {
				break
			}
			if v == s.lock && e.Op == gotoken.NEQ || v == s.err && fresh && e.Op == gotoken.EQL {
				return yes
			}
			if v == s.lock || v == s.err && fresh {
				return no
			}
		}
	case *ast.CallExpr:
		if called(info, e) == "errors.Is" && fresh && variable(info, e.Args[0]) == s.err && !s.mentionsErr(e.Args[1]) {
			return no
		}
	}
	if fresh && s.mentionsErr(e) {
		return unclear
	}
	return free
}
