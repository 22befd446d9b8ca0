package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// sideBySide runs subtests that mostly wait all at once. t.Parallel would run one for each CPU.
type sideBySide struct {
	sync.WaitGroup
	t *testing.T
}

func (s *sideBySide) Run(name string, test func(*testing.T)) {
	s.Go(func() { s.t.Run(name, test) })
}

// fullPipe returns the path of a pipe that is full, and that nobody reads.
func fullPipe(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	noError(t, syscall.Mkfifo(path, 0o600))
	fd, err := syscall.Open(path, syscall.O_RDWR|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	noError(t, err)
	t.Cleanup(func() { _ = syscall.Close(fd) })
	for err == nil {
		_, err = syscall.Write(fd, make([]byte, os.Getpagesize()))
	}
	if err != syscall.EAGAIN {
		t.Fatal(err)
	}
	return path
}

// beginRedirected is begin with a redirection of the shell, such as 2>FILE.
func beginRedirected(t *testing.T, redirection string, env []string, args ...string) *process {
	t.Helper()
	cmd := exec.Command("/bin/sh", append([]string{"-c", `exec "$0" "$@" ` + redirection, stile}, args...)...)
	return beginCommand(t, cmd, nil, env)
}

func TestBlockedStderrKeepsNoJobRunning(t *testing.T) {
	t.Parallel()
	send := func(s syscall.Signal) func(*testing.T, *node, *process) {
		return func(t *testing.T, _ *node, p *process) { signalTo(t, p.cmd.Process.Pid, s) }
	}
	killNode := func(_ *testing.T, n *node, _ *process) { n.kill() }
	const killed = 1000 + int(syscall.SIGKILL)
	cases := sideBySide{t: t}
	defer cases.Wait()
	for name, c := range map[string]struct {
		command string
		cause   func(*testing.T, *node, *process)
		status  int
	}{
		"max-hold":         {"lock k --lease 1h --max-hold 3s", nil, 124},
		"lock is lost":     {"lock k --lease 4s", killNode, 123},
		"max-hold of once": {"once k --every 1h --lease 1h --max-hold 3s", nil, 124},
		"stile is killed":  {"lock k --lease 1h", send(syscall.SIGKILL), killed},
		"stile is stopped": {"lock k --lease 4s", send(syscall.SIGSTOP), 123},
	} {
		cases.Run(name, func(t *testing.T) {
			n := startNode(t)
			script, pidFile := jobScript(t, "")
			p := beginRedirected(t, "2>"+fullPipe(t), n.env(), append(strings.Fields(c.command), "--", "sh", script)...)
			job := awaitJob(t, pidFile)
			if c.cause != nil {
				c.cause(t, n, p)
			}
			within(t, 30*time.Second, "the job has ended", func() bool { return !alive(job) })
			_ = p.cmd.Process.Signal(syscall.SIGCONT) // only a stopped stile needs it
			p.end(t, 30*time.Second).result().want(t, c.status)
			if c.status != 123 {
				wantPassedOn(t, n.env(), job, "k")
			}
		})
	}
}

func TestTheJobWaitsForEarlierWarnings(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--max-lease", "1m")
	started := filepath.Join(t.TempDir(), "started")
	began := time.Now()
	p := beginRedirected(t, "2>"+fullPipe(t), n.env(), "lock", "k", "--lease", "1h", "--", "touch", started)
	p.end(t, 30*time.Second).result().want(t, 0)
	info, err := os.Stat(started)
	noError(t, err)
	waited := info.ModTime().Sub(began)
	if waited < 500*time.Millisecond { // it is a second, but the times of files are coarse
		t.Errorf("the job has started after %v", waited)
	}
}

func TestTheWaitForStderrTakesNoTimeFromTheJob(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--max-lease", "1m") // so that a warning comes before the job
	began := time.Now()
	p := beginRedirected(t, "2>"+fullPipe(t), n.env(), strings.Fields("lock k --lease 1h --max-hold 1s -- sleep 60")...)
	p.end(t, 30*time.Second).result().want(t, 124)
	took := time.Since(began)
	if took < 2*time.Second {
		t.Errorf("a second for the warning and a second for the job took %v", took)
	}
}

func TestGrantsWithBlockedOrBrokenStderr(t *testing.T) {
	t.Parallel()
	broken := filepath.Join(t.TempDir(), "pipe")
	noError(t, syscall.Mkfifo(broken, 0o600))
	cases := sideBySide{t: t}
	defer cases.Wait()
	for name, redirection := range map[string]string{
		"blocked": "2>" + fullPipe(t),
		"broken":  fmt.Sprintf("3<>%[1]s 2>%[1]s 3<&-", broken),
	} {
		cases.Run(name, func(t *testing.T) {
			n := startNode(t)
			verbose := func(args ...string) result {
				return beginRedirected(t, redirection, n.env(), append(args, "--verbose")...).end(t, 30*time.Second).result()
			}
			acquired := verbose("acquire", "k", "--lease", "1h", "--json")
			var grant struct {
				Token string `json:"token_text"`
			}
			acquired.json(t, &grant)
			verbose("release", "k", "--token", grant.Token).want(t, 0)
			verbose("keep", "k", "--lease", "30s", "--token", grant.Token).want(t, 123)
		})
	}
}

func TestWarningsComeBeforeLaterOutput(t *testing.T) {
	n := startNode(t, "--max-lease", "1m")
	for _, command := range []string{"lock k --lease 1h -- echo 1", "acquire l --lease 1h"} {
		r := beginRedirected(t, "2>&1", n.env(), strings.Fields(command)...).end(t, 30*time.Second).result()
		r.want(t, 0)
		if !strings.HasPrefix(r.stdout, "stile: warning: the servers grant") || strings.Count(r.stdout, "\n") != 2 {
			t.Errorf("%s printed %q", command, r.stdout)
		}
	}
}

func TestTerminalDoesNotHoldUpMaxHold(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	cases := sideBySide{t: t}
	defer cases.Wait()
	for name, c := range map[string]struct{ line, keys string }{
		"Ctrl+S":  {"$STILE lock a --lease 1h --max-hold 3s -- sh %s; echo status $?\n", "\x13"},
		"SIGTTOU": {"stty tostop; $STILE lock b --lease 1h --max-hold 3s -- sh %s & wait $!; echo status $?\n", ""},
	} {
		cases.Run(name, func(t *testing.T) {
			s := startShell(t, n.env())
			script, pidFile := jobScript(t, "")
			s.send(fmt.Sprintf(c.line, script))
			job := awaitJob(t, pidFile)
			s.send(c.keys)
			within(t, 30*time.Second, "the job has ended", func() bool { return !alive(job) })
			s.send("\x11") // Ctrl+Q
			s.expect("status 124")
		})
	}
}

func TestBlockedStdoutOfAGrant(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	blocked := ">" + fullPipe(t)
	token := strings.TrimSpace(run(t, n.env(), "acquire", "kept", "--lease", "1h").stdout)
	late := []*process{
		beginRedirected(t, blocked, n.env(), "acquire", "short", "--lease", "3s"),
		beginRedirected(t, blocked, n.env(), "keep", "kept", "--token", token, "--lease", "3s", "--json"),
	}
	p := beginRedirected(t, blocked, n.env(), "acquire", "k", "--lease", "1h")
	within(t, 30*time.Second, "the key is held", func() bool { return run(t, n.env(), "holder", "k").status == 0 })
	signalTo(t, p.cmd.Process.Pid, syscall.SIGTERM)
	p.end(t, 30*time.Second).result().want(t, 128+int(syscall.SIGTERM))
	run(t, n.env(), "acquire", "k", "--wait", "30s").want(t, 0)
	for _, p := range late {
		p.end(t, 30*time.Second).result().want(t, 125, "blocked until the lease had ended")
	}
}

// makeHang replaces a file by a pipe without a writer, which can't be opened.
func makeHang(t *testing.T, file string) {
	t.Helper()
	noError(t, syscall.Mkfifo(file+".new", 0o600))
	noError(t, os.Rename(file+".new", file))
}

func TestSecretFileThatHangsLater(t *testing.T) {
	t.Parallel()
	nodes, holders := secretFile(t, "sesame"), secretFile(t, "sesame")
	n := startNode(t, "--secret-file", nodes)
	env := append(n.env(), "STILE_SECRET_FILE="+nodes)
	addr, cut := relayTo(t, n.addr)
	script, pidFile := jobScript(t, "")
	p := begin(t, env, "lock", "k", "--addrs", addr, "--secret-file", holders, "--lease", "1h", "--", "sh", script)
	job := awaitJob(t, pidFile)
	makeHang(t, holders)
	cut()
	within(t, 30*time.Second, "the lease is renewed", func() bool {
		signalTo(t, p.cmd.Process.Pid, syscall.SIGCONT) // makes stile renew at once
		return n.renewals(t) > 0
	})
	within(t, 30*time.Second, "stile warns", func() bool { return strings.Contains(p.stderr(), "previous credentials stay in force") })
	noError(t, p.cmd.Process.Kill())
	wantPassedOn(t, env, job, "k")
}

func TestSignalEndsTheWaitForASecretFile(t *testing.T) {
	const terminated = 128 + int(syscall.SIGTERM)
	n := startNode(t)
	for command, status := range map[string]int{"acquire k": terminated, "lock k true": terminated, "once k --every 1h true": terminated, "lead k true": 0} {
		file := filepath.Join(t.TempDir(), "secret")
		makeHang(t, file)
		p := begin(t, append(n.env(), "STILE_SECRET_FILE="+file), strings.Fields(command)...)
		within(t, 30*time.Second, "stile opens the file", func() bool {
			writer, err := os.OpenFile(file, os.O_WRONLY|syscall.O_NONBLOCK, 0) // fails without a reader
			if err == nil {
				t.Cleanup(func() { _ = writer.Close() })
			}
			return err == nil
		})
		signalTo(t, p.cmd.Process.Pid, syscall.SIGTERM)
		p.end(t, 30*time.Second).result().want(t, status)
	}
}
