package examples

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/server/stiletest"
)

// A stop is a way in which a program is told to end.
type stop struct {
	signal  syscall.Signal
	toGroup bool // as Ctrl+C and systemd do; otherwise the signal goes to the program's process alone
}

func (s stop) send(t *testing.T, p *program) {
	t.Helper()
	if s.toGroup {
		p.signal(s.signal)
		return
	}
	ok(t, p.cmd.Process.Signal(s.signal))
}

// goEachStop starts a test for both signals and both targets. The tests mostly wait, so all run side by side.
func goEachStop(t *testing.T, running *sync.WaitGroup, name string, test func(*testing.T, stop)) {
	t.Helper()
	for _, how := range []stop{{syscall.SIGTERM, false}, {syscall.SIGTERM, true}, {syscall.SIGINT, false}, {syscall.SIGINT, true}} {
		running.Go(func() {
			t.Run(fmt.Sprintf("%s %+v", name, how), func(t *testing.T) { test(t, how) })
		})
	}
}

const shortLease = 2 * time.Second

// A handler is an example that handles the signals. Its work begins with a line of output.
type handler struct {
	name, key string
	args      []string
	succeeds  bool // after a signal
}

func TestProgramsStopAtASignal(t *testing.T) {
	t.Parallel()
	var running sync.WaitGroup
	for _, h := range []handler{
		{"leader", "leader/reports", []string{"-lease", shortLease.String()}, true},
		{"licences", "licences/render", []string{"-lease", shortLease.String(), "-count", "1", "a", "b"}, false},
		{"cache", "rates", nil, true},
	} {
		goEachStop(t, &running, h.name+" during the work", h.letsItsStepEnd)
		goEachStop(t, &running, h.name+" during the wait", h.leavesTheQueue)
	}
	running.Wait()
}

// command runs the example in an empty directory.
func (h handler) command(t *testing.T, node *stiletest.Server) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(filepath.Join(bin, h.name), append([]string{"-stile", node.Addr}, h.args...)...)
	cmd.Dir = t.TempDir()
	return cmd
}

// fullPipe returns a pipe to which nothing more can be written until somebody reads.
func fullPipe(t *testing.T) (reader, writer *os.File) {
	t.Helper()
	reader, writer, err := os.Pipe()
	ok(t, err)
	t.Cleanup(func() { ok(t, reader.Close()) })
	for written := 0; written == 0; { // on a busy machine, the deadline can pass before the write begins
		ok(t, writer.SetWriteDeadline(time.Now().Add(20*time.Millisecond)))
		written, _ = writer.Write(make([]byte, 1<<21))
	}
	return reader, writer
}

func (h handler) letsItsStepEnd(t *testing.T, how stop) {
	node := stiletest.NewServer(t, "--default-lease="+shortLease.String())
	rival := dial(t, node)
	// The step stalls at its first output.
	reader, writer := fullPipe(t)
	cmd := h.command(t, node)
	cmd.Stdout = writer
	p := startCommand(t, cmd)
	ok(t, writer.Close())
	until(t, "it works, and has renewed its lease", func() bool {
		holder, err := rival.Holder(t.Context(), h.key)
		return err == nil && holder != nil && holder.HeldFor+holder.Left > shortLease+shortLease/4
	})

	how.send(t, p)
	_, err := rival.Acquire(t.Context(), h.key, client.Wait(shortLease+time.Second/2))
	if !errors.Is(err, client.ErrBusy) {
		t.Errorf("while the step runs, an acquire has ended with %v", err)
	}
	ok(t, reader.SetReadDeadline(time.Now().Add(time.Minute)))
	output, err := io.ReadAll(reader)
	ok(t, err)
	h.wantEnd(t, p)
	if node.Held(h.key) {
		t.Error("the key is still held after the exit")
	}
	printed := strings.TrimLeft(string(output), "\x00")
	steps := strings.Count(printed, "leads with") + strings.Count(printed, "begins") + strings.Count(printed, "loads") + strings.Count(printed, "reads")
	if steps != 1 {
		t.Errorf("want one step, but it has printed %q", printed)
	}
}

func (h handler) leavesTheQueue(t *testing.T, how stop) {
	node := stiletest.NewServer(t)
	rival := occupy(t, node, h.key)
	cmd := h.command(t, node)
	var output strings.Builder
	cmd.Stdout = &output
	p := startCommand(t, cmd)
	awaitWaiter(t, rival, h.key)
	how.send(t, p)
	h.wantEnd(t, p)
	if output.Len() > 0 {
		t.Errorf("it has worked: %s", &output)
	}
	until(t, "the queue is empty", func() bool {
		holder, err := rival.Holder(t.Context(), h.key)
		return err == nil && holder.Waiting == 0
	})
}

func (h handler) wantEnd(t *testing.T, p *program) {
	t.Helper()
	if p.wait(t) != h.succeeds || !p.cmd.ProcessState.Exited() {
		t.Errorf("it has ended with %v", p.cmd.ProcessState)
	}
}

func TestCacheReportsALossAfterASignal(t *testing.T) {
	t.Parallel()
	node, dir := stiletest.NewServer(t), t.TempDir()
	// The load stalls at its first file until the test reads that file.
	usd := filepath.Join(dir, "usd")
	ok(t, syscall.Mkfifo(usd, 0o600))
	p := start(t, "cache", "-stile", node.Addr, "-dir", dir)
	p.says(t, "loads")
	p.signal(syscall.SIGTERM)
	time.Sleep(200 * time.Millisecond) // nothing shows when the program has got the signal
	node.Break("rates")
	reader, err := os.OpenFile(usd, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	ok(t, err)
	defer func() { ok(t, reader.Close()) }()
	p.failsWith(t, "not held")
}
