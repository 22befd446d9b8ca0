package e2e

import (
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/testca"
)

// stiled --check asks the running node, by the settings that the node has, and
// tells by its exit status: a container has no other program for it.
func TestCheck(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, status int, text string, args ...string) {
		t.Helper()
		cmd := exec.Command(stiled, args...)
		cmd.Env = rig.Environ()
		out, _ := cmd.CombinedOutput()
		if got := cmd.ProcessState.ExitCode(); got != status || !strings.Contains(string(out), text) || strings.Count(string(out), "\n") != 1 {
			t.Errorf("%q: status %d, %q, want %d and a line with %q", args, got, out, status, text)
		}
	}
	ca := testca.New(t, "ours")
	cert, key := ca.Issue("node", []string{"lock1.example"}, nil)
	secret := "--secret-file=" + secretFile(t, "open-sesame")
	for name, tc := range map[string]struct {
		host  string
		flags []string
	}{
		"loopback":          {"127.0.0.1", nil},
		"everywhere":        {"", []string{secret}},
		"loopback with TLS": {"127.0.0.1", []string{"--tls-cert=" + cert, "--tls-key=" + key}},
		"TLS":               {"0.0.0.0", []string{"--tls-cert=" + cert, "--tls-key=" + key, secret}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := start(t, append(tc.flags, "--admin="+tc.host+":0")...)
			_, port, err := net.SplitHostPort(n.admin)
			if err != nil {
				t.Fatal(err)
			}
			asks := func(question string) []string {
				return append([]string{"--check=" + question, "--admin=" + tc.host + ":" + port}, tc.flags...)
			}
			for _, question := range []string{"healthz", "readyz", "active"} {
				check(t, 0, "ok", asks(question)...)
			}
			// What the node has read is not read again.
			check(t, 0, "ok", append(asks("readyz"), "--cluster-secret-file="+filepath.Join(n.dir, "gone"))...)
			n.signal(syscall.SIGSTOP)
			check(t, 1, "did not answer within 3s", asks("healthz")...)
			n.kill()
			check(t, 1, "is unreachable: dial tcp", asks("healthz")...)
		})
	}
	check(t, 1, "--admin is off", "--check=readyz", "--admin=off")
	check(t, 2, "healthz", "--check=health")
}
