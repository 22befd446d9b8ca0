package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// testServer is a running `stiled test-server`, with a folder for temporary files of its own.
type testServer struct {
	*exec.Cmd
	in    io.WriteCloser
	out   *bufio.Scanner
	files string
}

func startTestServer(t *testing.T, args ...string) *testServer {
	ctx, cancel := context.WithTimeout(context.Background(), 3*patience)
	s := &testServer{Cmd: exec.CommandContext(ctx, stiled, append([]string{"test-server"}, args...)...), files: t.TempDir()}
	s.Env = append(os.Environ(), "TMPDIR="+s.files, "STILE_SECRET_FILE=missing", "STILE_OF_THE_APP=1")
	in, err1 := s.StdinPipe()
	out, err2 := s.StdoutPipe()
	if err := errors.Join(err1, err2, s.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = s.Wait()
	})
	s.in, s.out = in, bufio.NewScanner(out)
	return s
}

// ask sends text, and returns the next answer.
func (s *testServer) ask(text string) string {
	_, _ = io.WriteString(s.in, text)
	s.out.Scan()
	return s.out.Text()
}

func TestTestServerTakesCommands(t *testing.T) {
	t.Parallel()
	s := startTestServer(t, "--failure-timeout=20s", "--nodes", "3")
	addrs := strings.Split(strings.TrimPrefix(s.ask(""), "ok "), ",")
	if len(addrs) != 3 {
		t.Fatalf("the addresses: %q", addrs)
	}
	nc, err := net.Dial("tcp", addrs[0])
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = nc.Close() }()
	_, _ = fmt.Fprintln(nc, "A door -1 600")
	if answer, err := bufio.NewReader(nc).ReadString('\n'); !strings.HasPrefix(answer, "A door ") {
		t.Fatal(answer, err)
	}
	for _, step := range [][2]string{
		{"\ufeffactive\r\n", "ok 0"},
		{"\n\nfailover\n", "ok 1"},
		{"held door\n", "ok true"},
		{"break door\n", "ok"},
		{"held door\n", "ok false"},
		{"break door\n", `error can't break "door": nobody holds it`},
		{"start 0\n", "ok"},
		{"stop 1\n", "ok"},
		{"active\n", "ok 0"},
		{"kill 1\n", "error node 1 is down already"},
		{"kill 2\n", "ok"},
		{"restart\n", "ok"},
		{"dance\n", `error there is no command "dance": see stiled test-server --help`},
		{"quit\n", "ok"},
	} {
		if got := s.ask(step[0]); got != step[1] {
			t.Fatalf("%q: got %q, want %q", step[0], got, step[1])
		}
	}
}

func TestTestServerLeavesNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		args          []string
		first, status string
		end           func(*testServer)
	}{
		"end of input": {nil, "ok 127.0.0.1:", "exit status 0", func(s *testServer) { _ = s.in.Close() }},
		"Ctrl+C":       {nil, "ok 127.0.0.1:", "exit status 0", func(s *testServer) { _ = s.Process.Signal(syscall.SIGINT) }},
		"endless line": {nil, "ok 127.0.0.1:", "exit status 2", func(s *testServer) { s.ask(strings.Repeat("x", 5000)) }},
		"wrong flag":   {[]string{"--max-lease=1s"}, "error --max-lease 1s is out of range", "exit status 2", func(*testServer) {}},
		"no nodes":     {[]string{"--nodes=0"}, "error a test server can't have 0 nodes", "exit status 2", func(*testServer) {}},
	} {
		s := startTestServer(t, c.args...)
		if first := s.ask(""); !strings.HasPrefix(first, c.first) {
			t.Fatalf("%s: the first line is %q", name, first)
		}
		c.end(s)
		_ = s.Wait()
		if left, err := os.ReadDir(s.files); s.ProcessState.String() != c.status || err != nil || len(left) > 0 {
			t.Errorf("%s: %v, and left behind: %v, %v", name, s.ProcessState, left, err)
		}
	}
}
