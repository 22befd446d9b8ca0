//go:build !race

package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// Under ulimit -v the node can crash before it refuses locks, so it warns, and promises no number of locks.
// The race detector can't start under such a limit.
func TestLimitedAddressSpace(t *testing.T) {
	t.Parallel()
	for ulimit, warns := range map[string]bool{"-v 2097152": true, "-d 1048576": false} {
		dir := t.TempDir()
		args := append([]string{"-c", "ulimit " + ulimit + ` && exec "$0" "$@"`}, stiledCmd(stiled, dir).Args...)
		sh := exec.Command("sh", args...)
		sh.Env = append(rig.Environ(), "GOMAXPROCS=2", "MALLOC_ARENA_MAX=1") // each thread takes address space
		n := serve(t, dir, sh)
		n.dial().acquire("key", "60")
		said := n.stderr()
		if strings.Contains(said, "address space is limited") != warns || strings.Contains(said, "max_locks") == warns {
			t.Errorf("under ulimit %s, the node says:\n%s", ulimit, said)
		}
	}
}
