package examples

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/server/stiletest"
)

// recipe returns the only fenced block of a page that contains the phrase.
func recipe(t *testing.T, page, phrase string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", page))
	ok(t, err)
	var found []string
	for _, block := range regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```").FindAllStringSubmatch(string(text), -1) {
		if strings.Contains(block[1], phrase) {
			found = append(found, block[1])
		}
	}
	if len(found) != 1 {
		t.Fatalf("%s has %d blocks with %q", page, len(found), phrase)
	}
	return found[0]
}

// standIns do the reader's work. Each call lasts until it reads a line, which is the error or empty, or until ctx ends.
const standIns = `package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
)

var input = bufio.NewScanner(os.Stdin)

func work(ctx context.Context) error {
	fmt.Println("working")
	scanned := make(chan bool)
	go func() { scanned <- input.Scan() }()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-scanned:
	}
	if input.Text() != "" {
		return errors.New(input.Text())
	}
	return nil
}

type storage struct{}

var store, order = storage{}, "order"

func (storage) Write(ctx context.Context, _ string, _ uint64) error { return work(ctx) }
func sendReports(ctx context.Context, _ uint64) error { return work(ctx) }
func importNextBatch(ctx context.Context) error { return work(ctx) }
`

// fragments makes a program of the manual's two fragments. Its argument is the key of the fragment that runs.
const fragments = `package main

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/stile-lock/stile/client"
)

func hold(ctx context.Context) error {
	%s
	return nil
}

func once(ctx context.Context) error {
	c, err := client.DialEnv(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	%s
	log.Printf("%%+v", result)
	return err
}

func main() {
	run := map[string]func(context.Context) error{"orders/42": hold, "reports": once}[os.Args[1]]
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}
`

// block is a block of the manual, built with the stand-ins.
type block struct{ path, key string }

func build(t *testing.T, source string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "program")
	ok(t, os.WriteFile(path+".go", []byte(source), 0o600))
	ok(t, os.WriteFile(path+"_work.go", []byte(standIns), 0o600))
	out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-w", "-o", path, path+".go", path+"_work.go").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return path
}

// start runs the block, and returns the input of its work.
func (b block) start(t *testing.T, addr string, env ...string) (*program, io.WriteCloser) {
	t.Helper()
	cmd := exec.Command(b.path, b.key)
	cmd.Env = append(env, "STILE_ADDRS="+addr)
	input, err := cmd.StdinPipe()
	ok(t, err)
	return startCommand(t, cmd), input
}

func TestTheManual(t *testing.T) {
	t.Parallel()
	hold := strings.Replace(recipe(t, "docs/go-client.md", "store.Write"), `"127.0.0.1:5625"`, `os.Getenv("STILE_ADDRS")`, 1)
	both := build(t, fmt.Sprintf(fragments, hold, recipe(t, "docs/go-client.md", "c.RunOnce")))
	worker := block{build(t, recipe(t, "docs/go-client.md", "// worker.go")), "import"}

	run := func(b block, day string, test func(block, *testing.T)) {
		t.Run(b.key+" "+day, func(t *testing.T) {
			t.Parallel()
			test(b, t)
		})
	}
	for _, b := range []block{{both, "orders/42"}, {both, "reports"}, worker} {
		run(b, "reports failed work", block.reportsFailedWork)
		run(b, "waits for a busy key", block.waitsForABusyKey)
		run(b, "stops at a lost lock", block.stopsAtALostLock)
		run(b, "stops when its node dies", block.stopsWhenItsNodeDies)
		run(b, "reports an outage", block.reportsAnOutage)
	}
	run(worker, "reports a loss after SIGTERM", block.reportsALossAfterSIGTERM)
	run(worker, "stops at a signal", func(b block, t *testing.T) {
		var running sync.WaitGroup
		goEachStop(t, &running, "during the work", b.keepsTheLockForWorkThatOutlastsItsLease)
		goEachStop(t, &running, "during the wait", b.endsItsWait)
		running.Wait()
	})
}

func (b block) reportsFailedWork(t *testing.T) {
	node := stiletest.NewServer(t)
	for range 2 { // failed work is not done, so the next run works again
		p, input := b.start(t, node.Addr)
		_, err := io.WriteString(input, "no space\n")
		ok(t, err)
		p.failsWith(t, "no space")
		if node.Held(b.key) {
			t.Error("the key is still held after the exit")
		}
	}
}

func (b block) waitsForABusyKey(t *testing.T) { b.endsItsWait(t, stop{syscall.SIGTERM, true}) }

func (b block) endsItsWait(t *testing.T, how stop) {
	node := stiletest.NewServer(t)
	rival := occupy(t, node, b.key)
	p, _ := b.start(t, node.Addr)
	awaitWaiter(t, rival, b.key)
	how.send(t, p)
	succeeded := p.wait(t)
	handlesSignals := b.key == "import"
	if succeeded != handlesSignals || strings.Contains(p.text(), "working") {
		t.Errorf("it has worked, or has ended with %v", p.cmd.ProcessState)
	}
}

func (b block) stopsAtALostLock(t *testing.T) {
	node := stiletest.NewServer(t, "--default-lease=3s")
	p, _ := b.start(t, node.Addr)
	p.says(t, "working")
	node.Break(b.key)
	p.failsWith(t, "lease lost")
}

func (b block) stopsWhenItsNodeDies(t *testing.T) {
	node := stiletest.NewServer(t, "--default-lease=3s")
	p, _ := b.start(t, node.Addr)
	p.says(t, "working")
	node.Kill(0)
	p.failsWith(t, "lease lost")
}

func (b block) reportsALossAfterSIGTERM(t *testing.T) {
	node := stiletest.NewServer(t, "--default-lease=3s")
	p, _ := b.start(t, node.Addr)
	p.says(t, "working")
	p.signal(syscall.SIGTERM)
	node.Break(b.key)
	p.failsWith(t, "lease lost")
}

func (b block) reportsAnOutage(t *testing.T) {
	p, _ := b.start(t, deadNode(t))
	p.failsWith(t, "no connection")
}

func (b block) keepsTheLockForWorkThatOutlastsItsLease(t *testing.T, how stop) {
	const lease = 2 * time.Second
	node := stiletest.NewServer(t, "--default-lease="+lease.String())
	p, input := b.start(t, node.Addr, "STILE_RETRY_FOR=60s")
	p.says(t, "working")
	how.send(t, p)
	_, err := dial(t, node).Acquire(t.Context(), b.key, client.Wait(lease+time.Second/2))
	if !errors.Is(err, client.ErrBusy) {
		t.Errorf("while the work runs, an acquire has ended with %v", err)
	}
	ok(t, input.Close())
	if !p.wait(t) || strings.Count(p.text(), "working") != 1 {
		t.Error("it has failed, or has begun another step")
	}
	if node.Held(b.key) {
		t.Error("the key is still held after the exit")
	}
}
