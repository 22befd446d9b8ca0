// Package need ends a test for which the machine lacks something. The test skips, but fails if the
// variable CI is "true", so that no run of all tests passes without it.
package need

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
)

// TB is the part of [testing.TB] that ends a test.
type TB interface {
	Helper()
	Skip(args ...any)
	Fatal(args ...any)
}

// InCI reports whether a test must fail where it would otherwise skip.
func InCI() bool { return os.Getenv("CI") == "true" }

// SkipOrFail ends the test, with the arguments as its reason.
func SkipOrFail(t TB, args ...any) {
	t.Helper()
	if InCI() {
		t.Fatal(args...)
		return
	}
	t.Skip(args...)
}

// Program returns the path of a program that make test-deps installs, or ends the test.
func Program(t TB, name string) string {
	t.Helper()
	cache := cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache"))
	return find(t, name, filepath.Join(cache, "stile", "bin", name), name, "/usr/sbin/"+name)
}

// InPath is [Program] for a test that starts the program by its name, and so needs it in the PATH.
func InPath(t TB, name string) string {
	t.Helper()
	return find(t, name, name)
}

func find(t TB, name string, files ...string) string {
	t.Helper()
	for _, file := range files {
		path, err := exec.LookPath(file)
		if err == nil {
			return path
		}
	}
	SkipOrFail(t, name+" is missing. To install it: make test-deps")
	return ""
}
