package cli

import (
	"os"
	"testing"
)

func TestIsPublic(t *testing.T) {
	for _, c := range []struct {
		name string
		mode os.FileMode
		want bool
	}{
		{"/etc/stile/secret", 0o644, true},
		{"/etc/stile/secret", 0o640, false},
		{"/run/secrets/admin", 0o644, false},
		{"/run/secrets-old/admin", 0o644, true},
	} {
		got := isPublic(c.name, c.mode)
		if got != c.want {
			t.Errorf("%s with the mode %o: got %v, want %v", c.name, c.mode, got, c.want)
		}
	}
}
