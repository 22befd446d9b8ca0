package need

import (
	"fmt"
	"testing"
)

type recorder struct{ verdict string }

func (*recorder) Helper()             {}
func (r *recorder) Skip(args ...any)  { r.verdict = "skipped: " + fmt.Sprint(args...) }
func (r *recorder) Fatal(args ...any) { r.verdict = "failed: " + fmt.Sprint(args...) }

func TestMissingProgram(t *testing.T) {
	const reason = "no-such-program is missing. To install it: make test-deps"
	for ci, want := range map[string]string{"": "skipped: " + reason, "true": "failed: " + reason} {
		t.Setenv("CI", ci)
		for _, look := range []func(TB, string) string{Program, InPath} {
			var r recorder
			look(&r, "no-such-program")
			if r.verdict != want {
				t.Errorf("CI=%q: got %q, want %q", ci, r.verdict, want)
			}
		}
	}
}
