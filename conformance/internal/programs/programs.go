// Package programs gives tests the programs of the workspace.
package programs

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Build puts the program of a package, such as "server/cmd/stiled", into a file. The
// flags are those of go build. tools/test.sh builds each program once for all packages:
// into $TEST_PROGRAMS, and with flags into a folder there that is named by them.
func Build(file, pkg string, flags ...string) error {
	if dir := os.Getenv("TEST_PROGRAMS"); dir != "" && os.Link(filepath.Join(dir, strings.Join(flags, " "), path.Base(pkg)), file) == nil {
		return nil
	}
	args := slices.Concat([]string{"build", "-o", file}, flags, []string{"github.com/stile-lock/stile/" + pkg})
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("building %s: %w\n%s", path.Base(pkg), err, out)
	}
	return nil
}
