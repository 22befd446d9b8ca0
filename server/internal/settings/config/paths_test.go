package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// vectors reads cases that the tests of stile read too.
func vectors[T any](t *testing.T, name string) (cases T) {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join("testdata", name))
	if err == nil {
		err = json.Unmarshal(raw, &cases)
	}
	if err != nil {
		t.Fatal(err)
	}
	return cases
}

func TestPathsWithLeftovers(t *testing.T) {
	clean(t)
	paths := vectors[map[string]string](t, "paths.json")
	t.Chdir(t.TempDir())
	for path, what := range paths {
		if what == "" {
			if c := parse(t, "--state-dir", path); len(c.Warnings) > 0 {
				t.Errorf("%q: %q", path, c.Warnings)
			}
			continue
		}
		for _, flag := range []string{
			"--state-dir", "--secret-file", "--admin-secret-file", "--read-secret-file", "--cluster-secret-file",
			"--tls-cert", "--tls-key", "--tls-client-ca", "--tls-ca", "--config",
		} {
			if flag == "--config" && strings.HasPrefix(path, "~/") {
				continue // is expanded
			}
			_, err := Parse([]string{flag, path}, new(bytes.Buffer))
			if err == nil || errors.As(err, new(Temporary)) || !strings.HasPrefix(err.Error(), flag) || !strings.Contains(err.Error(), "has "+what) {
				t.Errorf("%s %q: %v: want a lasting error about %s", flag, path, err, what)
			}
		}
		refused(t, []string{"--discard-log", "--state-dir", path}, what)
		parse(t, "--check=healthz", "--state-dir", path)
	}
	refused(t, []string{"--config", file(t, "state-dir: ~/stile\n")}, "a ~", "move its directory", "line 1")
	refused(t, []string{"--state-dir=/srv/caf\xe9"}, "not UTF-8")
	t.Setenv("STILE_STATE_DIR", "/srv/stile\r")
	refused(t, nil, `"/srv/stile\r"`, "is from STILE_STATE_DIR")
}

// Earlier releases made such directories, and they may hold locks.
func TestStateDirWithALiteralName(t *testing.T) {
	clean(t)
	for _, name := range []string{"~/stile", "${STATE_DIRECTORY}"} {
		t.Setenv("HOME", t.TempDir())
		t.Setenv("STATE_DIRECTORY", t.TempDir())
		t.Chdir(t.TempDir())
		want, err := filepath.Abs(name)
		if err == nil {
			err = os.MkdirAll(name, 0o700)
		}
		if err != nil {
			t.Fatal(err)
		}
		args := []string{"--config", file(t, "state-dir: "+name+"\n")}
		if c := parse(t, args...); c.StateDir != want || len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0], "not expanded") {
			t.Errorf("%s: %s, warnings %q", name, c.StateDir, c.Warnings)
		}
		t.Chdir(t.TempDir())
		refused(t, args, "another working directory")
	}
}

func TestOptionalFileWithALeftover(t *testing.T) {
	clean(t)
	c := parse(t, "--secret-file", file(t, "open-sesame"), "--read-secret-file=~/read")
	if len(c.Warnings) == 0 || !strings.Contains(c.Warnings[0], "a ~") {
		t.Errorf("warnings %q", c.Warnings)
	}
}

func TestRelativeStateDirInQuorumMode(t *testing.T) {
	clean(t)
	t.Chdir(t.TempDir())
	warns(t, "stile-state is a relative path", "--replication=quorum")
	for _, dir := range []string{".", filepath.Join(t.TempDir(), "new")} {
		if c := parse(t, "--replication=quorum", "--state-dir", dir); len(c.Warnings) > 0 {
			t.Errorf("%s: %q", dir, c.Warnings)
		}
	}
}

func TestTemporaryStateDirUnderSystemd(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no /tmp")
	}
	clean(t)
	t.Setenv("INVOCATION_ID", "1")
	t.Setenv("NOTIFY_SOCKET", "/run/systemd/notify")
	for dir, want := range map[string]string{
		"/tmp":                  "--state-dir /tmp is in /tmp, where systemd can delete",
		"/tmp/stile":            "--state-dir /tmp/stile is in /tmp, where systemd can delete",
		"/var/lib/../tmp/stile": "--state-dir /var/tmp/stile is in /var/tmp, where systemd can delete",
	} {
		warns(t, want, "--replication=quorum", "--state-dir", dir)
	}

	wantNoWarning := func(mode, dir string) {
		t.Helper()
		c := parse(t, "--replication", mode, "--state-dir", dir)
		if len(c.Warnings) > 0 {
			t.Errorf("%s in %s mode: %q", dir, mode, c.Warnings)
		}
	}
	wantNoWarning("quorum", "/var/lib/stile")
	wantNoWarning("quorum", "/tmpfiles/stile")
	wantNoWarning("quorum", "/srv/tmp/stile")
	wantNoWarning("async", "/tmp/stile")
	t.Setenv("NOTIFY_SOCKET", "") // as in a desktop's terminal
	wantNoWarning("quorum", "/tmp/stile")
}
