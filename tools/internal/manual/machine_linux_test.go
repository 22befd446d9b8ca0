package manual

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// standIn stands for each of the reader's programs. It notes its name, and whether the key is held.
// The variables FAILS, LOSES and STALLS name the program that has a bad day. A program that stalls
// ignores signals, and goes on when the test removes the file stalled. It asks twice for the holder, because
// a late signal can end stile holder.
const standIn = `#!/bin/sh
name=${0##*/}
if [ "$name" = "${STALLS-}" ]; then
	trap '' INT TERM
	: >"$HOME/stalled"
	while [ -e "$HOME/stalled" ]; do sleep 0.02; done
fi
token=$(stile holder "$KEY" || stile holder "$KEY") || name="$name-without-the-lock"
echo "$name" >>"$HOME/ran"
[ "$name" != "${LOSES-}" ] || stile release "$KEY" --token "${token%% *}"
[ "$name" != "${FAILS-}" ] || exit 3
`

// A machine is a reader's machine with a node of its own. Its directory is also its root, and has stile where the packages put it.
type machine struct {
	dir, key string
	node     *rig.Single
}

func newMachine(t *testing.T, programs, key string, work []string, flags ...string) *machine {
	t.Helper()
	m := &machine{dir: t.TempDir(), key: key}
	for _, dir := range []string{"usr/bin", "usr/local/bin", "app"} {
		ok(t, os.MkdirAll(filepath.Join(m.dir, dir), 0o700))
	}
	ok(t, os.Symlink(filepath.Join(programs, "stile"), filepath.Join(m.dir, "usr/bin/stile")))
	for _, name := range work {
		for _, dir := range []string{".", "usr/local/bin", "app"} {
			ok(t, os.Symlink(filepath.Join(programs, "stand-in"), filepath.Join(m.dir, dir, name)))
		}
	}
	m.node = rig.Serve(t, rig.Command(filepath.Join(programs, "stiled"), t.TempDir(), flags...))
	return m
}

// An outcome is what a script has done.
type outcome struct {
	status int
	output string
}

// command returns the command that runs a script with sh. The variables add to the environment.
func (m *machine) command(ctx context.Context, script string, variables ...string) *exec.Cmd {
	rooted := strings.NewReplacer("/usr/", m.dir+"/usr/", "/etc/", m.dir+"/etc/", "/app/", m.dir+"/app/")
	cmd := exec.CommandContext(ctx, "sh", "-c", rooted.Replace(script))
	cmd.Dir = m.dir
	cmd.Env = append([]string{
		rooted.Replace("PATH=/usr/local/bin:/usr/bin:") + os.Getenv("PATH"),
		"HOME=" + m.dir,
		"KEY=" + m.key,
		"STILE_ADDRS=" + m.node.Addr,
		"STILE_RETRY_FOR=1m", // on a busy machine, a client's first connection can time out
	}, variables...)
	cmd.WaitDelay = repeatLimit
	return cmd
}

func (m *machine) run(t *testing.T, script string, variables ...string) outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), repeatLimit)
	defer cancel()
	cmd := m.command(ctx, script, variables...)
	output, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Errorf("%s: %v", script, err)
	}
	return outcome{status: cmd.ProcessState.ExitCode(), output: string(output)}
}

// want runs a script, and checks its exit status and the stand-ins that it has run.
func (m *machine) want(t *testing.T, script string, status int, ran []string, variables ...string) {
	t.Helper()
	got := m.run(t, script, variables...)
	gotRan := m.takeRuns(t)
	if got.status != status || gotRan != strings.Join(ran, " ") {
		t.Fatalf("with %q, it ran [%s] and exited with %d, want %v and %d:\n%s\n%s", variables, gotRan, got.status, ran, status, script, got.output)
	}
}

// takeRuns returns the names of the stand-ins that have run since its last call.
func (m *machine) takeRuns(t *testing.T) string {
	t.Helper()
	path := filepath.Join(m.dir, "ran")
	names, err := os.ReadFile(path)
	if !errors.Is(err, os.ErrNotExist) {
		ok(t, err)
		ok(t, os.Remove(path))
	}
	return strings.Join(strings.Fields(string(names)), " ")
}
