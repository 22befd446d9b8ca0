package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol/testca"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// jobScript writes a script that notes its pid, and then sleeps.
func jobScript(t *testing.T, first string) (script, pidFile string) {
	t.Helper()
	script = filepath.Join(t.TempDir(), "job")
	pidFile = script + ".pid"
	text := fmt.Sprintf("%s\necho $$ >>%s\nexec sleep 60 >/dev/null 2>&1\n", first, pidFile)
	err := os.WriteFile(script, []byte(text), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	return script, pidFile
}

// awaitJob returns the pid of a jobScript, which ends with the test.
func awaitJob(t *testing.T, pidFile string) int {
	t.Helper()
	pid := pids(t, pidFile, 1)[0]
	handle, err := os.FindProcess(pid) // a handle can't reach a process that reuses the pid
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = handle.Kill() })
	return pid
}

// wantPassedOn acquires keys long before their leases end, and finds the old job gone.
func wantPassedOn(t *testing.T, env []string, job int, keys ...string) {
	t.Helper()
	for _, key := range keys {
		run(t, env, "acquire", key, "--wait", "30s").want(t, 0)
		if alive(job) {
			t.Errorf("%s was passed on while its job runs", key)
		}
	}
}

func TestWatchdogCredentials(t *testing.T) {
	for _, files := range []string{"removed", "changed"} {
		t.Run(files, func(t *testing.T) {
			ca := testca.New(t, "ours")
			cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
			mine, mineKey := ca.Issue("me", nil, nil)
			nodes, holders := secretFile(t, "old-sesame"), secretFile(t, "old-sesame")
			n := startNode(t, "--secret-file", nodes, "--tls-cert", cert, "--tls-key", key, "--tls-client-ca", ca.File)
			env := append(n.env(), "STILE_SECRET_FILE="+nodes, "STILE_TLS_CA="+ca.File, "STILE_TLS_CERT="+mine, "STILE_TLS_KEY="+mineKey)
			script, pidFile := jobScript(t, "echo $STILE_TOKEN")
			t.Chdir(filepath.Dir(holders))
			p := begin(t, env, "lock", "k", "--secret-file", filepath.Base(holders), "--lease", "1h", "--", "sh", script)
			job := awaitJob(t, pidFile)
			token := tokenOfJob(t, p)
			for _, part := range []string{"cmdline", "environ"} {
				text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", guardOf(t, p.cmd.Process.Pid), part))
				noError(t, err)
				if strings.Contains(string(text), "sesame") || strings.Contains(string(text), token) {
					t.Errorf("the watchdog's %s has the secret or the token", part)
				}
			}
			noError(t, os.Remove(holders))
			if files == "changed" {
				noError(t, os.WriteFile(holders, []byte("new-sesame"), 0o600))
				noError(t, os.WriteFile(nodes, []byte("new-sesame"), 0o600))
				signalTo(t, n.cmd.Process.Pid, syscall.SIGHUP)
				within(t, 30*time.Second, "the node has the new secret", func() bool { return run(t, env, "holder", "k").status == 0 })
			}
			noError(t, p.cmd.Process.Kill())
			wantPassedOn(t, env, job, "k")
		})
	}
}

// tokenOfJob returns the first line that a job has printed.
func tokenOfJob(t *testing.T, p *process) string {
	t.Helper()
	within(t, 30*time.Second, "the job prints its token", func() bool { return strings.Contains(p.stdout(), "\n") })
	token, _, _ := strings.Cut(p.stdout(), "\n")
	return token
}

func TestWatchdogReleasesOverAFailover(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "--replication", "sync")
	script, pidFile := jobScript(t, "")
	p := begin(t, c.env(), "lock", "k", "--lease", "1h", "--", "sh", script)
	job := awaitJob(t, pidFile)
	c.nodes[0].kill()
	noError(t, p.cmd.Process.Kill())
	wantPassedOn(t, c.env(), job, "k")
}

// While the record of once is on its way, there is no watchdog that could release it.
func TestWatchdogLeavesTheRecord(t *testing.T) {
	n := startNode(t)
	file := filepath.Join(t.TempDir(), "pids")
	p := begin(t, n.env(), "once", "k", "--every", "1h", "--lease", "1h", "-c", fmt.Sprintf(`echo $$ >%[1]s; while test -e %[1]s; do sleep 0.02; done`, file))
	pids(t, file, 1)
	guard := guardOf(t, p.cmd.Process.Pid)
	n.stop(t)
	noError(t, os.Remove(file))
	within(t, 30*time.Second, "the watchdog has ended", func() bool { return !alive(guard) })
	_ = p.cmd.Process.Kill() // it has ended if the node was slow to stop
	signalTo(t, n.cmd.Process.Pid, syscall.SIGCONT)
	run(t, n.env(), "holder", "k").want(t, 0)
}
