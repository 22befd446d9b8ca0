package cli

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

// vectors reads cases that the tests of stiled read too.
func vectors[T any](t *testing.T, name string) (cases T) {
	t.Helper()
	raw, err := os.ReadFile("../../../../../server/internal/settings/config/testdata/" + name)
	if err == nil {
		err = json.Unmarshal(raw, &cases)
	}
	if err != nil {
		t.Fatal(err)
	}
	return cases
}

// stile runs a command line against an address where nobody listens.
func stile(t *testing.T, args ...string) (status int, said string) {
	t.Helper()
	var out strings.Builder
	status = Run(append([]string{"--addrs=127.0.0.1:1", "--retry-for=1ms"}, args...), Streams{Out: &out, Err: &out})
	return status, out.String()
}

func TestPathsWithLeftovers(t *testing.T) {
	paths := vectors[map[string]string](t, "paths.json")
	t.Chdir(t.TempDir())
	for path, what := range paths {
		if what == "" {
			if err := checkPath("--tls-ca", path); err != nil {
				t.Error(err)
			}
			continue
		}
		for _, flag := range []string{"--secret-file", "--admin-secret-file", "--tls-ca", "--tls-cert", "--tls-key"} {
			status, said := stile(t, "status", "--admin=127.0.0.1:1", flag, path)
			if status != ExitFailure || !strings.Contains(said, flag) || !strings.Contains(said, "has "+what) {
				t.Errorf("%s %q: %d, %s", flag, path, status, said)
			}
		}
	}
	if status, said := stile(t, "bench", "--json=$OUT.json"); status != ExitFailure || !strings.Contains(said, "has a variable") {
		t.Errorf("bench: %d, %s", status, said)
	}
	if err := os.WriteFile("$literal", []byte("sesame"), 0o600); err != nil {
		t.Fatal(err)
	}
	if secret, err := new(app).secret("--secret-file", "$literal"); secret != "sesame" {
		t.Errorf("a file with that very name: %q, %v", secret, err)
	}
}
