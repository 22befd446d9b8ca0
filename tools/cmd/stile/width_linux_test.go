package main

import (
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// onTerminalOf returns what stile prints on a terminal of that width.
func onTerminalOf(t *testing.T, width uint16, env []string, args ...string) string {
	t.Helper()
	cmd := exec.Command(stile, args...)
	cmd.Env = append(append(cleanEnv(), env...), "NO_COLOR=1", "TERM=xterm")
	tty, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 30, Cols: width})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tty.Close() }()
	out, _ := io.ReadAll(tty) // Linux ends it with an error
	_ = cmd.Wait()            // stile status fails if it shows a problem
	return strings.ReplaceAll(string(out), "\r", "")
}

func TestTablesFit80Columns(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "--replication", "sync")
	env := c.env()
	key, name := strings.Repeat("注文/", 12), strings.Repeat("n", 64)
	acquire := func() string {
		return strings.TrimSpace(run(t, env, "acquire", key, "--lease", "1m", "--name", name, "--share", "2", "--value", "10.0.0.7:8080").stdout)
	}
	ended := acquire()
	run(t, env, "release", key, "--token", ended).want(t, 0)
	held := acquire()
	run(t, env, "once", "nightly", "--every", "1h", "--", "true").want(t, 0) // its record has a long value
	c.nodes[2].kill()
	within(t, 10*time.Second, "the active node misses its peer", func() bool {
		return strings.Contains(run(t, env, "status").stdout, "(reported by "+c.nodes[0].addr)
	})
	for command, cells := range map[string][]string{
		"status":  {c.nodes[0].admin, "node: " + c.nodes[0].addr, "epoch: ", "release: ", "IN SYNC", "\n! " + c.nodes[2].admin},
		"keys":    {key, held, name, "address: 127.0.0.1:", "value: 10.0.0.7:8080"},
		"history": {key, ended, name, "released"},
	} {
		out := onTerminalOf(t, 80, env, command)
		for line := range strings.SplitSeq(out, "\n") {
			if shown.Width(line) > 80 {
				t.Errorf("stile %s has a line of %d columns:\n%s", command, shown.Width(line), out)
			}
		}
		for _, cell := range cells {
			if !strings.Contains(out, cell) {
				t.Errorf("stile %s lacks %q:\n%s", command, cell, out)
			}
		}
	}
	wide, piped := onTerminalOf(t, 300, env, "history", key[:3]), run(t, env, "history", key[:3])
	if wide != piped.stdout+piped.stderr {
		t.Errorf("a wide terminal shows\n%sand a pipe gets\n%s", wide, piped.stdout)
	}
}

func TestWhatALoneNodeShowsAtFirst(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	env := n.env()
	run(t, env, "status").want(t, 0, " is active: it is the only node\n")
	run(t, env, "history").want(t, 0, "The nodes remember no lock that has ended since 2")
	run(t, env, "history", "a/").want(t, 0, `no lock with the prefix "a/" that`)
	run(t, env, "history", "a", "--exact").want(t, 0, `no lock on the key "a" that`)
	run(t, env, "acquire", "door").want(t, 0)
	run(t, env, "keys", "a/").want(t, 0, "No key is held.\n")
	none := onTerminalOf(t, 80, env, "keys", "a/")
	if none != "No key is held that begins with \"a/\".\n" {
		t.Errorf("a terminal shows %q", none)
	}
	pattern := onTerminalOf(t, 80, env, "keys", "d*")
	if !strings.Contains(pattern, "a prefix, not a pattern") {
		t.Errorf("for a pattern, a terminal shows %q", pattern)
	}
	pipedPattern := run(t, env, "keys", "d*")
	if pipedPattern.stdout+pipedPattern.stderr != "No key is held.\n" {
		t.Errorf("for a pattern, a pipe gets %q and %q", pipedPattern.stdout, pipedPattern.stderr)
	}
	within(t, 10*time.Second, "a terminal explains gone", func() bool {
		return strings.Contains(onTerminalOf(t, 80, env, "keys"), `"gone" means that the holder has disconnected`)
	})
	piped := run(t, env, "keys").stdout
	if strings.Count(piped, "\n") != 2 {
		t.Errorf("a pipe gets more than the table:\n%s", piped)
	}
	run(t, nil, "--help").want(t, 0, "[flags]\n\nExamples, ", "\n    stile lock backup -- ./backup.sh ")
}

func TestATerminalShowsThatAddrsIsNotForKeys(t *testing.T) {
	t.Parallel()
	const warning = "whatever --addrs or STILE_ADDRS say"
	env := []string{"STILE_ADDRS=127.0.0.1:5635"}
	args := []string{"keys", "--limit", "0"} // fails before it asks a node
	alone := onTerminalOf(t, 80, env, args...)
	if !strings.Contains(alone, warning) {
		t.Errorf("a terminal shows %q", alone)
	}
	withAdmin := onTerminalOf(t, 80, append(env, "STILE_ADMIN_ADDRS=127.0.0.1:5636"), args...)
	piped := run(t, env, args...).stderr
	if strings.Contains(withAdmin+piped, warning) {
		t.Errorf("with an admin address a terminal shows %q, and a pipe gets %q", withAdmin, piped)
	}
}
