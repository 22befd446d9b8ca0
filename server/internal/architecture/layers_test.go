package architecture

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// layers are the folders of server/internal, the highest first. docs/internals/architecture.md describes them.
var layers = []string{"architecture", "sim", "assembly", "serving", "peers", "storage", "settings", "system", "core"}

// layerOf returns the index of the layer of a path below server/internal, or -1.
func layerOf(path string) int {
	folder, _, _ := strings.Cut(path, "/")
	return slices.Index(layers, folder)
}

// The tests of a package must keep to the rule too.
func TestImportsLeadOnlyDown(t *testing.T) {
	const prefix = `"github.com/stile-lock/stile/server/internal/`
	checked := 0
	err := fs.WalkDir(os.DirFS(".."), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") {
			return err
		}
		if layerOf(path) < 0 {
			t.Errorf("%s is in none of the folders %v", path, layers)
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join("..", path), nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, spec := range file.Imports {
			imported, isOurs := strings.CutPrefix(spec.Path.Value, prefix)
			imported = strings.TrimSuffix(imported, `"`)
			if isOurs && layerOf(imported) < layerOf(path) {
				t.Errorf("%s imports %s, which is in a higher layer", path, imported)
			}
		}
		checked++
		return nil
	})
	if err != nil || checked == 0 {
		t.Fatalf("%d files were checked: %v", checked, err)
	}
}
