// Api-go prints the changes between two checkouts that can break a Go program, as lines "NAME: CHANGE".
//
//	api-go OLD NEW
//
// The rules are those of apidiff. Its own command compares one package at a time, and knows a type
// of another package only by its name. It would report a type that has moved behind an alias, and
// would miss every change of an internal type that an alias or a result hands out. So apidiff gets each
// checkout as one package. It still reports the move of a generic type, which it takes for a change.
package main

import (
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"log"
	"os"
	"regexp"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

const repository = "github.com/stile-lock/stile/"

var (
	unreleased = regexp.MustCompile(`^` + repository + `(server/deploy|client/examples)(/|$)`)
	// documented matches the packages that the manual shows, unless they are internal.
	documented = regexp.MustCompile(`^(protocol|client(/.*)?|features|server/stiletest|tools/vet|conformance/(suite|steps/.*|report|testee))$`)
	internal   = regexp.MustCompile(`/internal(/|$)`)
	// apidiff writes the package of a method before the name of its type, which has that package already.
	methodPackage = regexp.MustCompile(`^` + repository + `[^.]*\.`)
	// notation is what merge and apidiff add to a name: the prefix, a pointer, and the type that has a method by embedding.
	notation = regexp.MustCompile(`\b[Ss]tile/|[(*)]|, method set of .*`)
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: api-go OLD NEW")
	}
	found, err := breaks(os.Args[1], os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	for _, message := range found {
		fmt.Println(message)
	}
}

func breaks(oldDir, newDir string) ([]string, error) {
	before, err := load(oldDir)
	if err != nil {
		return nil, err
	}
	after, err := load(newDir)
	if err != nil {
		return nil, err
	}
	var found []string
	for _, change := range apidiff.Changes(merge(before), merge(after)).Changes {
		if !change.Compatible {
			found = append(found, reword(change.Message))
		}
	}
	return found, nil
}

// reword begins a message of apidiff with the name that the upgrade step must have.
func reword(message string) string {
	name, change, _ := strings.Cut(methodPackage.ReplaceAllString(message, ""), ": ")
	// One change of an interface would otherwise need a step for each type that has implemented it.
	if contract, found := strings.CutPrefix(change, "no longer implements "); found {
		name, change = contract, "no longer implemented by "+notation.ReplaceAllString(name, "")
	}
	return notation.ReplaceAllString(name, "") + ": " + change
}

// load returns the libraries of the released modules in the workspace dir.
func load(dir string) ([]*packages.Package, error) {
	all, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedFiles}, "work")
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, p := range all {
		importable := p.Name != "main" && len(p.GoFiles) > 0
		if importable && !unreleased.MatchString(p.PkgPath) {
			paths = append(paths, p.PkgPath)
		}
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("%s has no Go packages", dir)
	}

	libraries, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedTypes}, paths...)
	for _, p := range libraries {
		for _, problem := range p.Errors {
			err = errors.Join(err, problem)
		}
	}
	return libraries, err
}

// merge moves the declarations of all packages into one package, under names that have their paths.
//
// An exported name of a documented package begins with "Stile/", which makes it exported, so it has
// to stay. Any other name begins with "stile/". apidiff lets such a type change its name and its place,
// and compares its fields and methods wherever an exported declaration leads to it.
func merge(libraries []*packages.Package) *types.Package {
	merged := types.NewPackage("", "stile")
	for _, p := range libraries {
		path := strings.TrimPrefix(p.PkgPath, repository)
		public := documented.MatchString(path) && !internal.MatchString(path)
		if public {
			// A package that exports nothing can be imported too.
			merged.Scope().Insert(types.NewVar(token.NoPos, merged, "Stile/"+path, types.Typ[types.Bool]))
		}
		for _, name := range p.Types.Scope().Names() {
			prefix := "stile/"
			if public && token.IsExported(name) {
				prefix = "Stile/"
			}
			merged.Scope().Insert(move(p.Types.Scope().Lookup(name), merged, prefix+path+"."+name))
		}
	}
	return merged
}

// move returns the declaration as a member of another package, with a new name.
func move(declaration types.Object, to *types.Package, name string) types.Object {
	switch d := declaration.(type) {
	case *types.Const:
		return types.NewConst(d.Pos(), to, name, d.Type(), d.Val())
	case *types.Var:
		return types.NewVar(d.Pos(), to, name, d.Type())
	case *types.Func:
		return types.NewFunc(d.Pos(), to, name, d.Signature())
	case *types.TypeName:
		// Every use of the type points to this object, so it must change in place.
		*d = *types.NewTypeName(d.Pos(), to, name, d.Type())
		return d
	}
	panic(fmt.Sprintf("%v is of an unknown kind", declaration))
}
