package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// stiledOnce runs stiled, which must end by itself, with an environment.
func stiledOnce(t *testing.T, env []string, args ...string) *process {
	t.Helper()
	cmd := exec.Command(stiled, args...)
	cmd.Env = append(rig.Environ(), env...)
	cmd.Dir, cmd.Stdout = t.TempDir(), new(strings.Builder)
	p := launch(t, cmd)
	p.status(patience)
	if left, err := os.ReadDir(cmd.Dir); err != nil || len(left) > 0 {
		t.Errorf("%q left %v behind", args, left)
	}
	return p
}

// Status 2 is for what the next start meets again, 1 for what can pass by itself:
// the service of the packages is started again after 1 only.
func TestWrongSettings(t *testing.T) {
	t.Parallel()
	yaml := func(content string) string {
		name := filepath.Join(t.TempDir(), "stiled.yaml")
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	typo := yaml("listen: 127.0.0.1:0\nmax-lese: 2h\n")
	for _, tt := range []struct {
		status int
		env    []string
		args   []string
		parts  []string
	}{
		{2, nil, []string{"--max-leas=2h"}, []string{"--max-leas", "--max-lease"}},
		{2, nil, []string{"--max-lease=soon"}, []string{"--max-lease", "soon"}},
		{2, nil, []string{"--max-lease=1s"}, []string{"--max-lease", "1m0s to"}},
		{2, nil, []string{"--log-level=loud"}, []string{"--log-level", "debug"}},
		{2, nil, []string{"--listen=:5625"}, []string{"--listen", "--secret-file", "--insecure"}},
		{1, nil, []string{"--secret-file=/nowhere"}, []string{"--secret-file", "/nowhere"}},
		{2, nil, []string{"serve"}, []string{"serve"}},
		{2, []string{"STILE_MAX_LESE=1h"}, nil, []string{"STILE_MAX_LESE", "STILE_MAX_LEASE"}},
		{2, []string{"STILE_MAX_WAITERS=many"}, nil, []string{"STILE_MAX_WAITERS", "many"}},
		{2, nil, []string{"--config", typo}, []string{typo, "line 2", "max-lese", "max-lease"}},
		{2, []string{"STILE_CONFIG=" + typo}, nil, []string{typo, "line 2", "max-lese"}},
		{1, nil, []string{"--config=/nowhere.yaml"}, []string{"/nowhere.yaml"}},
		{2, []string{"STILE_PEERS="}, []string{"--config", yaml("peers: [127.0.0.1:0]\n")}, []string{"STILE_PEERS", "has no value"}},
		// A power cut is over, and the names are not known yet.
		{1, nil, []string{"--listen=lock1.invalid:5625", "--insecure"}, []string{"--listen", "lock1.invalid"}},
	} {
		p := stiledOnce(t, tt.env, tt.args...)
		if status := p.Cmd.ProcessState.ExitCode(); status != tt.status {
			t.Errorf("%q %q: exit status %d, want %d", tt.env, tt.args, status, tt.status)
		}
		said := p.stderr()
		if strings.Count(said, "\n") > 0 || !strings.HasPrefix(said, "stiled: ") {
			t.Errorf("%q %q: want one line, got:\n%s", tt.env, tt.args, said)
		}
		for _, part := range tt.parts {
			if !strings.Contains(said, part) {
				t.Errorf("%q %q: want %q in: %s", tt.env, tt.args, part, said)
			}
		}
	}
}

func TestHelpAndVersion(t *testing.T) {
	t.Parallel()
	for flag, part := range map[string]string{"--version": "stiled ", "--help": "stiled --config stiled.yaml", "-h": "STILE_STATE_DIR"} {
		p := stiledOnce(t, nil, flag)
		stdout := p.Cmd.Stdout.(*strings.Builder).String()
		if status := p.Cmd.ProcessState.ExitCode(); status != 0 || !strings.Contains(stdout, part) || p.stderr() != "" {
			t.Errorf("%s: exit status %d, stdout %q, stderr %q", flag, status, stdout, p.stderr())
		}
	}
}

func TestPortInUse(t *testing.T) {
	t.Parallel()
	n := start(t)
	dir := t.TempDir()
	refusesToStart(t, stiled, dir, 1, []string{"--listen", n.addr}, "--listen "+n.addr+": bind: ", "in use", "may be another stiled")
	refusesToStart(t, stiled, dir, 1, []string{"--admin", n.admin}, "--admin "+n.admin, "in use", "--admin=off")
	if _, err := os.Stat(filepath.Join(dir, "epoch")); err == nil {
		t.Error("a start that failed took an epoch")
	}
}

// Settings reach the node from all three places.
func TestSettingsReachTheNode(t *testing.T) {
	t.Parallel()
	name := filepath.Join(t.TempDir(), "stiled.yaml")
	if err := os.WriteFile(name, []byte("max-lease: 2m\ndefault-lease: 7s\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	cmd := stiledCmd(stiled, dir, "--config", name, "--advertise=stile.example:5625", "--admin=off")
	cmd.Env = append(rig.Environ(), "STILE_DEFAULT_LEASE=1.5s", "STILE_SERVICE_HOST=10.0.0.1")
	p := launch(t, cmd)
	said := p.waitFor("stiled serves")
	if strings.Contains(said, `"admin"`) || !strings.Contains(said, `"advertise":"stile.example:5625"`) || !strings.Contains(said, `"secret":false`) {
		t.Errorf("the start line is %s", said)
	}
	_, addr, _ := strings.Cut(said, `"listen":"`)
	addr, _, _ = strings.Cut(addr, `"`)
	c := (&node{process: p, addr: addr}).dial()
	c.send("A a -1 0")
	if line := c.line(); !strings.HasSuffix(line, " 1.5") {
		t.Errorf("default lease: %s", line)
	}
	c.send("A b -1 999999")
	if line := c.line(); !strings.HasSuffix(line, " 120") {
		t.Errorf("longest lease: %s", line)
	}
	c.send("H 1 me")
	c.want("H 1 stile.example:5625 %s", profiles())
}

// Who listens beyond loopback without a secret is told so at every start.
func TestInsecureIsSaid(t *testing.T) {
	t.Parallel()
	n := start(t, "--listen=0.0.0.0:0", "--insecure")
	if !strings.Contains(n.stderr(), "INSECURE") {
		t.Errorf("the log says:\n%s", n.stderr())
	}
}

// Peers can't connect to a node that listens on loopback and advertises another address, so each
// node becomes active. Until a peer connects, by way of a forwarder, that is a problem.
func TestListenOnLoopbackWithPeersElsewhere(t *testing.T) {
	t.Parallel()
	p := launch(t, stiledCmd(stiled, t.TempDir(), "--peers=192.0.2.1:5625,192.0.2.2:5625", "--advertise=192.0.2.1:5625"))
	var line struct{ Admin string }
	if err := json.Unmarshal([]byte(p.waitFor(`"stiled listens"`)), &line); err != nil {
		t.Fatal(err)
	}
	const want = "is only reachable from this machine"
	if s, err := fetch(line.Admin); err != nil || len(s.Problems) != 1 || !strings.Contains(s.Problems[0], want) {
		t.Errorf("problems %q, %v, want one with %q", s.Problems, err, want)
	}
}
