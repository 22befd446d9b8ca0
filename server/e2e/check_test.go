package e2e

import (
	"net"
	"os"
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
		"everywhere":        {"", []string{secret, "--plaintext"}},
		"loopback with TLS": {"127.0.0.1", []string{"--tls-cert=" + cert, "--tls-key=" + key}},
		"TLS":               {"0.0.0.0", []string{"--tls-cert=" + cert, "--tls-key=" + key, secret}},
		"mTLS":              {"0.0.0.0", []string{"--tls-cert=" + cert, "--tls-key=" + key, "--tls-client-ca=" + ca.File, "--proxy-protocol", secret}},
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
			// The image's health check gets none of the node's flags.
			check(t, 0, "ok", "--check=healthz", "--admin=127.0.0.1:"+port)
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

// Without a value, --check validates the settings. The ports and the state directory are those of a
// running node.
func TestCheckOfTheSettings(t *testing.T) {
	t.Parallel()
	n := start(t)
	const long = "a-secret-that-is-long-enough"
	ann := "ann: {secret-file: " + secretFile(t, long) + ", keys: [ann/, shared/]}\n"
	unused := filepath.Join(t.TempDir(), "state")
	for _, tt := range []struct {
		accounts string
		flags    []string
		status   int
		text     string
	}{
		{ann, nil, 0, "ok: the settings are valid; accounts: 1; warnings: 0"},
		{ann, []string{"--state-dir=" + unused, "--discard-log"}, 0, "warnings: 0"},
		{ann + "bob: {secret-file: nowhere, keys: bob/}", nil, 0, "warning: the account bob has no secret"},
		{ann + "bob: {secret-file: " + secretFile(t, long) + ", keys: bob/}", nil, 0, "it has a secret of the account ann"},
		{ann + "bob: {secret-file: " + secretFile(t, "changeme") + ", keys: bob/}", nil, 0, "fewer than 16 bytes"},
		{ann + "bob: {secret-file: " + secretFile(t, long+"2") + ", keys: sh}", nil, 0, `"shared/" of the account ann overlap with "sh"`},
		{ann, []string{"--secret-file=" + secretFile(t, "changeme")}, 0, "fewer than 16 bytes"},
		{ann, []string{"--audit-log=" + t.TempDir()}, 0, "is a directory"},
		{ann, []string{"--audit-log=" + filepath.Join(unused, "audit")}, 0, "warning: --audit-log"},
		{ann + "bob: {kees: bob/}", nil, 2, "line 2"},
		{ann, []string{"--max-lease=1s"}, 2, "--max-lease"},
		{ann, []string{"--tls-cert=" + unused, "--tls-key=" + unused}, 1, "--tls-cert"},
	} {
		args := []string{"--listen=" + n.addr, "--admin=" + n.admin, "--state-dir=" + n.dir, "--check", "--accounts-file=" + secretFile(t, tt.accounts)}
		cmd := exec.Command(stiled, append(args, tt.flags...)...)
		cmd.Env = rig.Environ()
		raw, _ := cmd.CombinedOutput()
		out := string(raw)
		if cmd.ProcessState.ExitCode() != tt.status || !strings.Contains(out, tt.text) || strings.Contains(out, long) || strings.Contains(out, "changeme") {
			t.Errorf("%q with %q: status %d, %q, want %d and %q", tt.accounts, tt.flags, cmd.ProcessState.ExitCode(), out, tt.status, tt.text)
		}
	}
	_, err := os.Stat(unused)
	if err == nil {
		t.Error("the check has made a state directory")
	}
}
