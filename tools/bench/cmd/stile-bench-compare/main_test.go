package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/tools/bench/internal/workload"
	"github.com/stile-lock/stile/tools/internal/fake"
)

// TestMain lets the test binary be this program, and what it starts: the node
// and the echo server.
func TestMain(m *testing.M) {
	if os.Getenv("BE_COMPARE") == "" {
		os.Exit(m.Run())
	}
	switch args := os.Args[1:]; {
	case slices.Contains(args, "--state-dir"):
		beNode(args)
	default:
		main()
	}
}

// beNode is a node that can be wrong, as BE_WRONG names it.
func beNode(args []string) {
	flag := func(name string) string { return args[slices.Index(args, name)+1] }
	s := &fake.Server{}
	if i := slices.IndexFunc(fake.Wrongs, func(w fake.Wrong) bool { return w.Name == os.Getenv("BE_WRONG") }); i >= 0 {
		s = fake.Wrongs[i].Server()
	}
	l, err := net.Listen("tcp", flag("--listen"))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	go s.Serve(l)
	http.ListenAndServe(flag("--admin"), http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Write([]byte(`{"cluster": {"role": "active", "mode": "serve"}}`))
	}))
}

// compare runs the program against a node that is wrong in some way.
func compare(t *testing.T, wrong string, args ...string) (status int, stdout, stderr string) {
	t.Helper()
	cmd := exec.Command(os.Args[0], append(args, "--stiled", os.Args[0], "--redis", "no-redis-here", "--etcd", "no-etcd-here")...)
	cmd.Env = append(os.Environ(), "BE_COMPARE=1", "BE_WRONG="+wrong)
	var out, log strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &log
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), log.String()
}

func TestCompare(t *testing.T) {
	file := filepath.Join(t.TempDir(), "figures.json")
	status, out, log := compare(t, "", "hand-over", "--rounds", "2", "--duration", "50ms", "--warmup", "10ms", "--json", file)
	if status != 0 {
		t.Fatalf("status %d\n%s%s", status, out, log)
	}
	for _, want := range []string{
		"median time from release to next grant", "processors",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var table workload.Table
	if err := json.Unmarshal(content, &table); err != nil || table.Rounds != 2 || len(table.Figures) != 6 {
		t.Errorf("%v, %+v", err, table)
	}
}

// Workloads check answers in two places: in a load, and while they set up holders and waiters.
func TestWrongAnswerIsStatus1(t *testing.T) {
	for workload, wrong := range map[string]string{
		"connections": "the grant of another key",
		"growth":      "the end of a wait that has none",
		"herd":        "two holders",
	} {
		status, out, log := compare(t, wrong, workload, "--smoke", "--duration", "60s")
		if status != 1 || out != "" || !strings.Contains(log, "wrong answer") {
			t.Errorf("%s: status %d\n%s%s", workload, status, out, log)
		}
	}
}

func TestFlags(t *testing.T) {
	for _, c := range []struct {
		args []string
		says string
	}{
		{[]string{"no-such"}, `there is no workload "no-such"`},
		{[]string{"--rounds", "0"}, "give 1 or more"},
		{[]string{"--peers", "herd"}, `there is no workload "herd"`},
		{[]string{"--peers", "--round-trip", "0s"}, "give a positive time"},
		{[]string{"--peers", "--page", "performance.md"}, "--page needs --results"},
		{[]string{"--results", "x"}, "need --peers"},
		{[]string{"--parts"}, "need --peers"},
		{[]string{"--peers", "--page-only", "--page", "performance.md", "--results", "nowhere"}, "not written before these are measured: go (no figures)"},
	} {
		if status, out, log := compare(t, "", c.args...); status != 1 || out != "" || !strings.Contains(log, c.says) {
			t.Errorf("%q: status %d\n%s%s", c.args, status, out, log)
		}
	}
	cmd := exec.Command(os.Args[0], "--stiled", "no-node-here")
	cmd.Env = append(os.Environ(), "BE_COMPARE=1")
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "build the node first") {
		t.Errorf("%v: %s", err, out)
	}
}
