package main

import (
	"archive/zip"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/stile-lock/stile/conformance/need"
)

// In place of the programs. It shows its arguments and input, or waits for a signal.
const script = `#!/bin/sh
case $1 in
wait) trap 'exit 21' HUP; trap 'exit 22' INT; trap 'echo stopped; exit 23' TERM; echo; for _ in $(seq 600); do sleep 0.1; done ;;
die) kill -"$2" $$ ;;
*) printf '[%s]' "${0##*/}" "$@" "$(cat)"; exit 3 ;;
esac
`

const here = runtime.GOOS + "-" + runtime.GOARCH

func packed(t *testing.T, kind string) string {
	t.Helper()
	binaries, out := t.TempDir(), t.TempDir()
	write(t, filepath.Join(binaries, here, "stiled"), []byte(script))
	write(t, filepath.Join(binaries, here, "stile"), []byte(script))
	must(t, run(checkout, []string{kind, binaries, out}))
	return out
}

func only(t *testing.T, dir, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, pattern))
	if len(found) != 1 {
		t.Fatalf("%s matches %v (%v), want one file", pattern, found, err)
	}
	return found[0]
}

func TestWrongBinaries(t *testing.T) {
	for name, want := range map[string]string{
		"plan9-386/stiled":     "no packages for plan9-386",
		"windows-amd64/stiled": "stile.exe",
	} {
		binaries := t.TempDir()
		write(t, filepath.Join(binaries, name), nil)
		if err := run(checkout, []string{"npm", binaries, t.TempDir()}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %s: %v, want %q", name, err, want)
		}
	}
}

func TestWheelHasNoDataDescriptors(t *testing.T) {
	text := read(t, only(t, packed(t, "wheels"), "*.whl"))
	archive, err := zip.NewReader(strings.NewReader(text), int64(len(text)))
	must(t, err)
	for _, f := range archive.File {
		if f.Flags != 0 || len(f.Extra) != 0 || f.Modified.Year() != 1980 {
			t.Errorf("%s has the flags %#x, the extra fields %x and the time %v", f.Name, f.Flags, f.Extra, f.Modified)
		}
	}
}

// nodeModules unpacks stile-server, and the platform's package if asked, and returns the folder of the former.
func nodeModules(t *testing.T, withPlatform bool) string {
	t.Helper()
	need.InPath(t, "node")
	out := packed(t, "npm")
	unpack := func(pattern, name string) string {
		dir := filepath.Join(out, "node_modules", name)
		must(t, os.MkdirAll(dir, 0o755))
		must(t, exec.Command("tar", "-xzf", only(t, out, pattern), "--strip-components=1", "-C", dir).Run())
		return dir
	}
	if withPlatform {
		unpack("stile-lock-server-*", "@stile-lock/server-"+platforms[here].os+"-"+platforms[here].cpu)
	}
	return unpack("stile-server-*", "stile-server")
}

func TestNpmPassesArgumentsAndStatus(t *testing.T) {
	dir := nodeModules(t, true)
	for _, name := range []string{"stiled", "stile"} {
		cmd := exec.CommandContext(t.Context(), filepath.Join(dir, name+".cjs"), "--version", "a b", "")
		cmd.Stdin = strings.NewReader("input")
		out, err := cmd.CombinedOutput()
		if want := "[" + name + "][--version][a b][][input]"; string(out) != want || cmd.ProcessState.ExitCode() != 3 {
			t.Errorf("%s says %q (%v), want %q and the status 3", name, out, err, want)
		}
	}
}

func TestNpmPassesSignals(t *testing.T) {
	stiled := filepath.Join(nodeModules(t, true), "stiled.cjs")
	for signal, want := range map[syscall.Signal]int{syscall.SIGHUP: 21, syscall.SIGINT: 22, syscall.SIGTERM: 23} {
		cmd := exec.CommandContext(t.Context(), stiled, "wait")
		out, err := cmd.StdoutPipe()
		must(t, err)
		must(t, cmd.Start())
		_, err = out.Read(make([]byte, 1))
		must(t, err)
		must(t, cmd.Process.Signal(signal))
		if err := cmd.Wait(); cmd.ProcessState.ExitCode() != want {
			t.Errorf("after %v: %v, want the status %d", signal, err, want)
		}
	}
	for signal, want := range map[string]string{"INT": "signal: interrupt", "KILL": "signal: killed", "PIPE": "exit status 141"} {
		if err := exec.CommandContext(t.Context(), stiled, "die", signal).Run(); err == nil || err.Error() != want {
			t.Errorf("the program died of SIG%s: %v, want %s", signal, err, want)
		}
	}
}

func TestNpxPassesSIGTERM(t *testing.T) {
	modules := filepath.Dir(nodeModules(t, true))
	must(t, os.Mkdir(filepath.Join(modules, ".bin"), 0o755))
	must(t, os.Symlink("../stile-server/stiled.cjs", filepath.Join(modules, ".bin/stiled")))
	cmd := exec.CommandContext(t.Context(), "npx", "--offline", "--no", "stiled", "wait")
	cmd.Dir = filepath.Dir(modules)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	_, err = out.Read(make([]byte, 1))
	must(t, err)
	must(t, cmd.Process.Signal(syscall.SIGTERM))
	said, _ := io.ReadAll(out)
	if err := cmd.Wait(); string(said) != "stopped\n" {
		t.Errorf("npx has ended (%v), and the program said %q", err, said)
	}
}

func TestNpmWithoutPlatformPackage(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), filepath.Join(nodeModules(t, false), "stiled.cjs"))
	out, err := cmd.CombinedOutput()
	want := "stile-server needs its optional dependency @stile-lock/server-" + platforms[here].os
	if !strings.HasPrefix(string(out), want) || strings.Count(string(out), "\n") != 1 || cmd.ProcessState.ExitCode() != 1 {
		t.Errorf("%v: %s", err, out)
	}
	if !strings.Contains(string(out), "not ours") || !strings.HasSuffix(string(out), "#until-the-first-release\n") {
		t.Errorf("the message does not lead away from the registry: %s", out)
	}
}
