package certify

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/internal/programs"
	"github.com/stile-lock/stile/conformance/ports"
	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/steps/server"
	"github.com/stile-lock/stile/protocol/testca"
)

var (
	keep    = flag.String("certificates", "", "directory for the certificates, badges and reports")
	testees = map[string]string{} // the commands, by language
)

func init() {
	flag.Func("testee", "LANGUAGE=COMMAND: a client to certify, with a command for the root of the repository; may be repeated", func(text string) error {
		language, command, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("want LANGUAGE=COMMAND")
		}
		testees[language] = command
		return nil
	})
}

// program builds a program of the workspace.
func program(t *testing.T, pkg string) string {
	t.Helper()
	out := filepath.Join(t.TempDir(), filepath.Base(pkg))
	if err := programs.Build(out, pkg); err != nil {
		t.Fatal(err)
	}
	return out
}

// serve starts a server on a free address of loopback and returns that. It is
// stopped at the end of the test.
func serve(t *testing.T, command func(addr string) *exec.Cmd) string {
	t.Helper()
	addr := freeAddr(t)
	cmd := command(addr)
	p := rig.Spawn(t, cmd)
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		if _, err := p.Wait(10 * time.Second); err != nil {
			t.Errorf("the server did not stop: %v", err)
		}
	})
	for limit := time.Now().Add(20 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			c.Close()
			return addr
		}
		if time.Now().After(limit) {
			t.Fatalf("%v does not listen on %s", cmd, addr)
		}
	}
}

// machine is shared by the first runs of the suite. A repeat has it alone.
var machine sync.RWMutex

// certify runs the suite against a target: it must be conformant, and pass these
// profiles. While the machine is too busy for a verdict, it runs again, twice at most.
func certify(t *testing.T, suite, name string, profiles []string, args ...string) {
	t.Helper()
	busy := attempt(t, machine.RLocker(), suite, name, profiles, args)
	for again := 0; again < 2 && len(busy) > 0; again++ {
		t.Logf("%s: running again, alone: this machine did not keep the time for %v", name, busy)
		busy = attempt(t, &machine, suite, name, profiles, args)
	}
	if len(busy) > 0 {
		t.Errorf("no verdict after three runs: this machine is too busy to keep the time for %v", busy)
	}
}

// attempt is one run of certify. If only a busy machine prevented the certificate, it
// returns the scenarios without a verdict.
func attempt(t *testing.T, turn sync.Locker, suite, name string, profiles, args []string) (busy []string) {
	t.Helper()
	turn.Lock()
	defer turn.Unlock()
	dir := *keep
	if dir == "" {
		dir = t.TempDir()
	}
	file := func(ext string) string { return filepath.Join(dir, name+ext) }
	ctx, cancel := context.WithTimeout(t.Context(), 9*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, suite, append(args,
		"--certificate", file(".json"), "--badge", file(".svg"), "--html", file(".html"), "--junit", file(".xml"))...)
	cmd.Dir = filepath.Join("..", "..")
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 20 * time.Second
	start := time.Now()
	out, err := cmd.CombinedOutput()
	t.Logf("%s: %v, in %v\n%s", name, cmd.ProcessState, time.Since(start).Round(100*time.Millisecond), out)

	text, readErr := os.ReadFile(file(".json"))
	if readErr != nil {
		t.Fatalf("no certificate: %v", readErr)
	}
	var got report.Certificate
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	for _, r := range got.Results {
		switch {
		case !r.Must || r.Outcome == report.Passed:
		case r.Outcome == report.NotJudged && tooBusy(r.Text):
			busy = append(busy, r.ID)
		default:
			t.Errorf("%s: %s: %s", r.ID, r.Outcome, r.Text)
		}
	}
	if t.Failed() {
		return nil
	}
	if len(busy) > 0 {
		return busy
	}
	if err != nil {
		t.Errorf("%v: %v", cmd, err)
	}
	for _, want := range profiles {
		if !slices.ContainsFunc(got.Profiles, func(p report.Profile) bool { return p.Name == want && p.Passed }) {
			t.Errorf("the certificate does not have the profile %s", want)
		}
	}
	if out, err := exec.Command(suite, "verify", file(".json")).CombinedOutput(); err != nil {
		t.Errorf("verify: %v\n%s", err, out)
	}
	return nil
}

// tooBusy reports whether the machine is to blame for a scenario without a verdict. The suite has started one
// testee before, so a later one that is not ready in time has not had its turn.
func tooBusy(text string) bool {
	return strings.Contains(text, "this machine was too busy") || strings.Contains(text, "no handshake from the testee")
}

// makeKept makes the directory for certificates, if one was asked for.
func makeKept(t *testing.T) {
	if *keep == "" {
		return
	}
	dir, err := filepath.Abs(*keep)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	*keep = dir
}

func TestCertify(t *testing.T) {
	makeKept(t)
	suite := program(t, "conformance/cmd/stile-conformance")
	stiled := program(t, "server/cmd/stiled")
	said, err := exec.Command(stiled, "--version").Output()
	if err != nil {
		t.Fatal(err)
	}
	version := strings.TrimSpace(string(said))
	testee := program(t, "conformance/cmd/stile-testee-go")
	// python3 may be a slow wrapper script, so find the real interpreter once.
	interpreter, noPython := exec.Command("python3", "-c", "import sys; print(sys.executable)").Output()
	python := strings.TrimSpace(string(interpreter))
	all := []string{"core", "keep", "ping", "hello", "resume"}
	node := []string{"core", "keep", "ping", "hello", "resume", "share", "value"}
	if runtime.GOOS == "linux" {
		node = slices.Clip(append(node, "exit")) // parallel tests append to it
	}

	for language, command := range testees {
		t.Run("client in "+language, func(t *testing.T) {
			t.Parallel()
			certify(t, suite, "client-"+language, append(all, "safe", "share", "value", "secret", "limits"), "client", "--testee", command)
		})
	}
	t.Run("node", func(t *testing.T) {
		t.Parallel()
		file := func(text string) string {
			name := filepath.Join(t.TempDir(), "file")
			if err := os.WriteFile(name, []byte(text+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			return name
		}
		secret, accountSecret := file("open-sesame"), file("secret-of-the-account")
		accounts := file(fmt.Sprintf("suite: {secret-file: %q, %s}", accountSecret, server.AccountSettings))
		web := freeAddr(t)
		addr := serve(t, func(addr string) *exec.Cmd {
			return exec.Command(stiled, "--listen", addr, "--http", web, "--admin=off", "--state-dir", t.TempDir(), "--secret-file", secret,
				"--accounts-file", accounts, "--max-held", "1000", "--max-connections", "200", "--max-waiters-per-key", "1500", "--max-unanswered", "2000")
		})
		certify(t, suite, "stiled", append(node, "http", "accounts", "secret", "limits"), "server", "--addr", addr, "--http", web, "--software", version, "--secret-file", secret,
			"--account-secret-file", accountSecret, "--limits", "held=1000,connections=200,waiters-per-key=1500,unanswered=2000,default-lease=30,max-lease=86400")
	})
	t.Run("node over TLS", func(t *testing.T) {
		t.Parallel()
		ca := testca.New(t, "ours")
		cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
		mine, mineKey := ca.Issue("suite", nil, nil)
		web := freeAddr(t)
		addr := serve(t, func(addr string) *exec.Cmd {
			return exec.Command(stiled, "--listen", addr, "--http", web, "--admin=off", "--state-dir", t.TempDir(),
				"--tls-cert", cert, "--tls-key", key, "--tls-client-ca", ca.File,
				"--max-connections", "200", "--max-waiters-per-key", "1500", "--max-unanswered", "2000")
		})
		certify(t, suite, "stiled-tls", append(node, "http", "limits"), "server", "--addr", addr, "--http", web, "--software", version,
			"--tls-ca", ca.File, "--tls-cert", mine, "--tls-key", mineKey,
			"--limits", "connections=200,waiters-per-key=1500,unanswered=2000,default-lease=30,max-lease=86400")
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		certify(t, suite, "stiled-cluster", []string{"cluster", "safe"}, "server", "--software", version, "--launch",
			stiled+" --listen {listen} --advertise {advertise} --peers {peers} --state-dir {state_dir} --admin=off")
	})
	t.Run("cluster with a majority", func(t *testing.T) {
		t.Parallel()
		certify(t, suite, "stiled-quorum", []string{"quorum", "safe"}, "server", "--software", version, "--profile", "quorum,safe", "--launch",
			stiled+" --listen {listen} --advertise {advertise} --peers {peers} --state-dir {state_dir} --admin=off --replication quorum")
	})
	t.Run("client", func(t *testing.T) {
		t.Parallel()
		certify(t, suite, "client-go", append(all, "safe", "share", "value", "secret", "limits"), "client", "--testee", testee)
	})
	t.Run("HTTP as a client", func(t *testing.T) {
		t.Parallel()
		certifyHTTPAsClient(t, suite)
	})
	t.Run("client and cluster in plain words", func(t *testing.T) {
		t.Parallel()
		certify(t, suite, "client-go-basic", []string{"basic"}, "client", "--profile", "basic", "--stiled", stiled, "--testee", testee)
	})
	t.Run("python client", func(t *testing.T) {
		if noPython != nil {
			t.Fatalf("the example in Python needs python3, which `make test-deps` installs: %v", noPython)
		}
		t.Parallel()
		example := python + " -B conformance/examples/testee.py"
		certify(t, suite, "client-example", []string{"safe"}, "client", "--testee", example)
		certify(t, suite, "client-example-basic", []string{"basic"}, "client", "--profile", "basic", "--stiled", stiled, "--testee", example)
	})
	t.Run("python server", func(t *testing.T) {
		if noPython != nil {
			t.Fatalf("the example in Python needs python3, which `make test-deps` installs: %v", noPython)
		}
		t.Parallel()
		addr := serve(t, func(addr string) *exec.Cmd {
			return exec.Command(python, filepath.Join("..", "examples", "server.py"), "--listen", addr)
		})
		certify(t, suite, "server-python", all, "server", "--addr", addr, "--software", "examples/server.py")
	})
}

func freeAddr(t *testing.T) string {
	t.Helper()
	addr, err := ports.Addr("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	return addr
}
