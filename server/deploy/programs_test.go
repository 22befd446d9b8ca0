package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/stile-lock/stile/conformance/need"
)

// output runs a program of .ci/install, which must succeed, and returns its stdout.
func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), need.Program(t, name), args...)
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
