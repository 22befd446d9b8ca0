package examples

import (
	"bufio"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/server/stiletest"
)

// The work needs as long to stop as the test wants: until the end of its input.
const importer = `
func importNextBatch() {
	os.Stdout.WriteString("working\n")
	os.Stdin.Read(make([]byte, 1))
}
`

// buildWorker builds the program of the manual's section "Shut down".
func buildWorker(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/go-client.md")
	ok(t, err)
	block := regexp.MustCompile("(?s)```go\n(// worker.go.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatal("docs/go-client.md has no worker.go")
	}
	worker := filepath.Join(t.TempDir(), "worker")
	ok(t, os.WriteFile(worker+".go", append(block[1], importer...), 0o600))
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", worker, worker+".go").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return worker
}

func TestTheManualsShutdownKeepsTheLockForWorkThatOutlastsItsLease(t *testing.T) {
	t.Parallel()
	const lease = 2 * time.Second
	worker := buildWorker(t)
	node := stiletest.NewServer(t, "--default-lease="+lease.String())
	ctx, cancel := context.WithTimeout(t.Context(), 2*rig.Patience)
	defer cancel()
	rival, err := client.Dial(ctx, node.Addr, client.RetryFor(rig.Patience))
	ok(t, err)
	defer func() { ok(t, rival.Close()) }()

	cmd := exec.CommandContext(ctx, worker)
	cmd.Env = []string{"STILE_ADDRS=" + node.Addr, "STILE_RETRY_FOR=60s"}
	cmd.Stderr = os.Stderr
	input, err := cmd.StdinPipe()
	ok(t, err)
	output, err := cmd.StdoutPipe()
	ok(t, err)
	ok(t, cmd.Start())
	_, err = bufio.NewReader(output).ReadString('\n')
	ok(t, err)

	ok(t, cmd.Process.Signal(syscall.SIGTERM))
	_, err = rival.Acquire(ctx, "import", client.Wait(lease+time.Second/2))
	if !errors.Is(err, client.ErrBusy) {
		t.Errorf("while the work runs, an acquire has ended with %v", err)
	}
	ok(t, input.Close())
	ok(t, cmd.Wait())
	if node.Held("import") {
		t.Error("the key is still held after the exit")
	}
}
