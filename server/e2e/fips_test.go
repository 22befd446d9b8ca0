package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

const fipsOnly = "GODEBUG=fips140=only"

func TestFIPSOnlyModeNeedsNoSecret(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cmd := stiledCmd(stiled, dir, "--replication=quorum")
	cmd.Env = append(rig.Environ(), fipsOnly)
	n := serve(t, dir, cmd)
	n.waitFor(`"stiled serves"`)
	n.signal(syscall.SIGTERM)
	status := n.status(patience)
	if status != 0 {
		t.Errorf("exit status %d:\n%s", status, n.stderr())
	}
}

func TestFIPSOnlyModeRefusesAShortSecret(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "secret")
	err := os.WriteFile(file, []byte("thirteenbytes\n"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	for _, flag := range []string{"--secret-file", "--cluster-secret-file"} {
		p := stiledOnce(t, []string{fipsOnly}, "--check", flag, file)
		if p.Cmd.ProcessState.ExitCode() != 2 || !strings.Contains(p.stderr(), flag+" "+file+" has a secret of fewer than 14 bytes, which "+fipsOnly) {
			t.Errorf("%s: %v: %s", flag, p.Cmd.ProcessState, p.stderr())
		}
	}
}
