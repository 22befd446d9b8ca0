package rig

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/stile-lock/stile/conformance/internal/programs"
)

// Build builds the node from the repository, for tests of it. The flags are those of go build.
func Build(path string, flags ...string) error {
	return programs.Build(path, "server/cmd/stiled", flags...)
}

// BuildProgram is Build for any program of the repository, such as "tools/cmd/stile".
func BuildProgram(path, pkg string, flags ...string) error {
	return programs.Build(path, pkg, flags...)
}

// RunTests is for TestMain: it builds the node, sets stiled to its path, runs the tests, and
// returns their exit status.
func RunTests(run func() int, stiled *string, flags ...string) int {
	dir, err := os.MkdirTemp("", "stile-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	*stiled = filepath.Join(dir, "stiled")
	if err := Build(*stiled, flags...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return run()
}
