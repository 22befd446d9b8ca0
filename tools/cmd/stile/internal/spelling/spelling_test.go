package spelling

import (
	"bytes"
	"errors"
	"os"
	"testing"
)

// The server's copy has the tests and the fuzz target.
func TestIsTheServersCopy(t *testing.T) {
	const original = "../../../../../server/internal/core/spelling/spelling.go"
	want, errOfOriginal := os.ReadFile(original)
	got, err := os.ReadFile("spelling.go")
	if !bytes.Equal(got, want) || len(got) == 0 {
		t.Errorf("spelling.go differs from %s: copy that file (%v)", original, errors.Join(err, errOfOriginal))
	}
}
