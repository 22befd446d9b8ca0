package deploy

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// program returns the path of a program that .ci/install provides. Without it the test skips, but fails in CI.
func program(t *testing.T, name string) string {
	t.Helper()
	cache := cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache"))
	for _, file := range []string{filepath.Join(cache, "stile", "bin", name), name} {
		if path, err := exec.LookPath(file); err == nil {
			return path
		}
	}
	end := t.Skipf
	if os.Getenv("CI") == "true" {
		end = t.Fatalf
	}
	end("%s is missing. To install it: make test-deps", name)
	return ""
}

// output runs such a program, which must succeed, and returns its stdout.
func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), program(t, name), args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return string(out)
}

// object is a mapping in YAML.
type object = map[string]any

// yamlFile writes a temporary file, and returns its path.
func yamlFile(t *testing.T, content object) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "test.yaml")
	text, err := yaml.Marshal(content)
	if err == nil {
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return file
}
