//go:build linux

package main

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// to runs stile with a file as its standard output.
func to(t *testing.T, out *os.File, env []string, args ...string) (status int, stderr string) {
	t.Helper()
	cmd := exec.Command(stile, args...)
	var said strings.Builder
	cmd.Env, cmd.Stdout, cmd.Stderr = append(cleanEnv(), env...), out, &said
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	ws := cmd.ProcessState.Sys().(syscall.WaitStatus)
	if ws.Signaled() {
		return 1000 + int(ws.Signal()), said.String()
	}
	return ws.ExitStatus(), said.String()
}

// A command fails with an error if it can't write its output. A closed pipe ends
// it silently.
func TestOutputThatFails(t *testing.T) {
	secret := secretFile(t, "operators")
	n := startNode(t, "--admin-secret-file", secret)
	env := append(n.env(), "STILE_ADMIN_SECRET_FILE="+secret)
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	token := func(key string) string {
		return strings.TrimSpace(run(t, env, "acquire", key, "--lease", "1m").stdout)
	}
	kept, broken, released := token("kept"), token("broken"), token("released")
	for _, args := range [][]string{
		{"--help"}, {"--version"}, {"lock", "--help"}, {"man"}, {"completion", "bash"},
		{"status"}, {"status", "--json"}, {"keys"}, {"keys", "--json"}, {"keys", "none/"}, {"break", "broken", "--token", broken, "--yes"},
		{"acquire", "k"}, {"acquire", "k", "--json"}, {"keep", "kept", "--lease", "30s", "--token", kept, "--json"}, {"release", "released", "--token", released, "--json"},
		{"bench", "--duration", "50ms", "--warmup", "0s", "-c", "1"},
	} {
		status, said := to(t, full, env, args...)
		if status != 125 || strings.Count(said, "no space left on device") != 1 {
			t.Errorf("%q: %d, %q", args, status, said)
		}
	}
	for _, args := range [][]string{{"--help"}, {"man"}, {"status"}, {"keys", "--json"}} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		r.Close()
		if status, said := to(t, w, env, args...); status != 1000+int(syscall.SIGPIPE) || said != "" {
			t.Errorf("%q into a pipe that nobody reads: %d, %q", args, status, said)
		}
		w.Close()
	}
}

// acquire holds no key if its standard output is closed or a broken pipe. An
// explicit >/dev/null is allowed.
func TestTokenForNobody(t *testing.T) {
	n := startNode(t)
	held := func(t *testing.T, want int) {
		t.Helper()
		if held, waiting, _ := n.count(t); held != want || waiting != 0 {
			t.Errorf("%d held, %d waiting", held, waiting)
		}
	}
	for _, args := range []string{"acquire a --lease 1m", "acquire a --lease 1m --json"} {
		for _, out := range []string{">&-", "1<>/dev/null"} {
			cmd := exec.Command("/bin/sh", "-c", `exec "$0" `+args+" "+out, stile)
			var said strings.Builder
			cmd.Env, cmd.Stderr = append(cleanEnv(), n.env()...), &said
			if cmd.Run(); cmd.ProcessState.ExitCode() != 125 || !strings.Contains(said.String(), "nothing was acquired") {
				t.Errorf("%s %s: %v, %q", args, out, cmd.ProcessState, said.String())
			}
			held(t, 0)
		}
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		r.Close()
		if status, said := to(t, w, n.env(), strings.Fields(args)...); status != 125 || !strings.Contains(said, "the lock was released") {
			t.Errorf("%s into a pipe that nobody reads: %d, %q", args, status, said)
		}
		w.Close()
		held(t, 0)
	}
	for i, line := range []string{`"$0" acquire b --lease 1m >/dev/null`, `"$0" acquire c --lease 1m | cat >/dev/null`} {
		cmd := exec.Command("/bin/sh", "-c", line, stile)
		cmd.Env = append(cleanEnv(), n.env()...)
		if said, err := cmd.CombinedOutput(); err != nil || len(said) > 0 {
			t.Errorf("%s: %v, %q", line, err, said)
		}
		held(t, i+1)
	}
}

func TestJSONKeepsKeysApart(t *testing.T) {
	file := t.TempDir() + "/secret"
	err := os.WriteFile(file, []byte("a-secret-that-is-long-enough\n"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	n := startNode(t, "--admin-secret-file", file)
	for key, want := range map[string]string{"a\xff": "61ff", "a\xfe": "61fe", "a\ufffd": ""} {
		var token string
		for _, command := range []string{"acquire", "holder", "keep", "release", "acquire", "break"} {
			args := []string{command, key, "--json"}
			if command != "acquire" && command != "holder" {
				args = append(args, "--token", token)
			}
			if command == "keep" {
				args = append(args, "--lease", "30s")
			}
			if command == "break" {
				args = append(args, "--yes", "--admin-secret-file", file)
			}
			var out struct {
				Key   string
				Hex   string `json:"key_hex"`
				Token string `json:"token_text"`
			}
			run(t, n.env(), args...).json(t, &out)
			token = out.Token
			if out.Key != "a\ufffd" || out.Hex != want {
				t.Errorf("%s %q: %+v", command, key, out)
			}
		}
	}
}

// The client's warning about a refused secret would repeat the error of stile.
func TestClientWarningsAreNotPrinted(t *testing.T) {
	file := t.TempDir() + "/secret"
	err := os.WriteFile(file, []byte("a-secret-that-is-long-enough\n"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	n := startNode(t, "--secret-file", file)
	r := run(t, n.env(), "acquire", "k")
	r.want(t, 125)
	if strings.Contains(r.stderr, "WARN") {
		t.Errorf("%s", r.stderr)
	}
}
