package stilecron_test

import (
	"bufio"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The tests run `stiled test-server`. Package stiletest would add the server's dependencies to the
// go.mod of this module, and so raise their versions for its users.

var stiled string

func TestMain(m *testing.M) {
	dir := os.Getenv("TEST_PROGRAMS") // of tools/test.sh
	if _, err := os.Stat(filepath.Join(dir, "stiled")); dir == "" || err != nil {
		if dir, err = os.MkdirTemp("", "stilecron-"); err != nil {
			log.Fatal(err)
		}
		defer func() { _ = os.RemoveAll(dir) }()
		if out, err := exec.Command("go", "build", "-o", dir, "github.com/stile-lock/stile/server/cmd/stiled").CombinedOutput(); err != nil {
			log.Panicf("building stiled: %v\n%s", err, out)
		}
	}
	stiled = filepath.Join(dir, "stiled")
	m.Run()
}

type testServer struct {
	t    *testing.T
	addr string
	in   io.Writer
	out  *bufio.Scanner
}

func startServer(t *testing.T) *testServer {
	cmd := exec.Command(stiled, "test-server")
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		must(t, in.Close())
		must(t, cmd.Wait())
	})
	s := &testServer{t: t, in: in, out: bufio.NewScanner(out)}
	s.addr = s.result()
	return s
}

func (s *testServer) do(command string) {
	s.t.Helper()
	_, err := fmt.Fprintln(s.in, command)
	must(s.t, err)
	s.result()
}

func (s *testServer) result() string {
	s.t.Helper()
	s.out.Scan()
	result, ok := strings.CutPrefix(s.out.Text(), "ok")
	if !ok {
		s.t.Fatalf("stiled test-server answered %q", s.out.Text())
	}
	return strings.TrimSpace(result)
}
