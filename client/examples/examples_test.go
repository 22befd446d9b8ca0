package examples

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/client/examples/fencetest/servers"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/server/stiletest"
)

// bin is where the recipes are, built once.
var bin string

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	var err error
	if bin, err = os.MkdirTemp("", "stile-examples-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(bin)
	if out, err := exec.Command("go", "build", "-o", bin, "./...").CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "building the recipes: %v\n%s", err, out)
		return 1
	}
	defer endPostgres()
	return m.Run()
}

// Recipes are short.
func TestLength(t *testing.T) {
	files, err := filepath.Glob("*/main.go")
	ok(t, err)
	if len(files) != 5 {
		t.Errorf("there are %d recipes: %v", len(files), files)
	}
	for _, file := range files {
		src, err := os.ReadFile(file)
		ok(t, err)
		if n := bytes.Count(src, []byte("\n")); n >= 80 {
			t.Errorf("%s has %d lines", file, n)
		}
	}
}

// startNode starts a node of the test's own and returns its address.
func startNode(t *testing.T) string {
	t.Helper()
	return stiletest.NewServer(t).Addr
}

// program is a recipe that runs.
type program struct {
	cmd  *exec.Cmd
	done chan error

	mu  sync.Mutex
	out bytes.Buffer
}

func (p *program) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.Write(b)
}

func (p *program) text() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.String()
}

func start(t *testing.T, name string, args ...string) *program {
	t.Helper()
	return startCommand(t, exec.Command(filepath.Join(bin, name), args...))
}

func startCommand(t *testing.T, cmd *exec.Cmd) *program {
	t.Helper()
	p := &program{cmd: cmd, done: make(chan error, 1)}
	p.cmd.Stderr = p
	if p.cmd.Stdout == nil {
		p.cmd.Stdout = p
	}
	p.cmd.SysProcAttr = servers.Child(syscall.SIGKILL)
	ok(t, p.cmd.Start())
	go func() { p.done <- p.cmd.Wait() }()
	t.Cleanup(func() {
		p.signal(syscall.SIGKILL)
		if t.Failed() {
			t.Logf("%v wrote:\n%s", p.cmd.Args, p.text())
		}
	})
	return p
}

// signal sends a signal to the program and what it has started.
func (p *program) signal(s syscall.Signal) { syscall.Kill(-p.cmd.Process.Pid, s) }

// wait waits for its end, and returns whether it succeeded.
func (p *program) wait(t *testing.T) bool {
	t.Helper()
	select {
	case err := <-p.done:
		return err == nil
	case <-time.After(2 * rig.Patience):
		t.Fatalf("%v does not end", p.cmd.Args)
		return false
	}
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func until(t *testing.T, what string, cond func() bool) time.Duration {
	t.Helper()
	took, err := rig.Until(rig.Patience, what, func() (bool, error) { return cond(), nil })
	ok(t, err)
	return took
}

// One worker leads. The next one takes over at once after a stop, and after the
// lease if the leader dies.
func TestLeader(t *testing.T) {
	t.Parallel()
	const lease = 3 * time.Second
	stile := startNode(t)
	programs := map[string]*program{}
	for _, name := range []string{"a", "b", "c"} {
		programs[name] = start(t, "leader", "-stile", stile, "-name", name, "-lease", lease.String())
	}
	last := uint64(0)
	leads := func() string {
		for name, p := range programs {
			if _, after, found := strings.Cut(p.text(), name+" leads with token "); found {
				digits, _, _ := strings.Cut(after, "\n")
				token, err := strconv.ParseUint(digits, 10, 64)
				ok(t, err)
				if token <= last {
					t.Errorf("token %d after %d", token, last)
				}
				last = token
				delete(programs, name)
				for other, p := range programs {
					if p.text() != "" {
						t.Errorf("%s and %s lead", name, other)
					}
				}
				programs[name] = p
				return name
			}
		}
		return ""
	}
	next := func() (name string, took time.Duration) {
		took = until(t, "there is a leader", func() bool { name = leads(); return name != "" })
		return name, took
	}

	first, _ := next()
	programs[first].signal(syscall.SIGTERM)
	if !programs[first].wait(t) || !strings.Contains(programs[first].text(), "leads no longer") {
		t.Errorf("%s did not end well", first)
	}
	delete(programs, first)
	second, took := next()
	if took >= lease/2 {
		t.Errorf("%s led %v after %s had stopped", second, took, first)
	}
	programs[second].signal(syscall.SIGKILL)
	delete(programs, second)
	if third, took := next(); took < lease/2 {
		t.Errorf("%s led %v after the death of %s, whose lease was %v", third, took, second, lease)
	}
}

// Three machines render four scenes each with two licences, while one of the
// machines dies.
func TestLicences(t *testing.T) {
	t.Parallel()
	stile := startNode(t)
	var programs []*program
	for range 3 {
		programs = append(programs, start(t, "licences", "-stile", stile, "-count", "2", "-lease", "2s", "a", "b", "c", "d"))
	}
	dead := programs[0]
	until(t, "the first machine renders", func() bool { return dead.text() != "" })
	dead.signal(syscall.SIGKILL)
	dead.wait(t)
	type event struct {
		at   int64
		more int
	}
	var events []event
	for _, p := range programs[1:] {
		if !p.wait(t) {
			t.Errorf("one failed: %s", p.text())
		}
		for line := range strings.Lines(p.text()) {
			var scene, what string
			var at int64
			_, err := fmt.Sscan(line, &scene, &what, &at)
			ok(t, err)
			events = append(events, event{at, map[string]int{"begins": 1, "ends": -1}[what]})
		}
	}
	slices.SortFunc(events, func(a, b event) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.more, b.more)) })
	now, most := 0, 0
	for _, e := range events {
		now += e.more
		most = max(most, now)
	}
	if len(events) != 2*2*4 || now != 0 || most != 2 {
		t.Errorf("%d of 16 events; %d scenes at the same time with 2 licences", len(events), most)
	}
}

// Four machines read and load rates: what they read always belongs together, and
// one of them loads when it is old.
func TestCache(t *testing.T) {
	t.Parallel()
	const maxAge = 200 * time.Millisecond
	stile, dir := startNode(t), t.TempDir()
	begun := time.Now()
	var programs []*program
	for range 4 {
		programs = append(programs, start(t, "cache", "-stile", stile, "-dir", dir, "-max-age", maxAge.String()))
	}
	loads := func() (n int) {
		for _, p := range programs {
			n += strings.Count(p.text(), "loads")
		}
		return n
	}
	until(t, "the rates were loaded five times, and all have read them", func() bool {
		return loads() >= 5 && !slices.ContainsFunc(programs, func(p *program) bool { return !strings.Contains(p.text(), "reads") })
	})
	for _, p := range programs {
		p.signal(syscall.SIGTERM)
		if !p.wait(t) {
			t.Errorf("one failed: %s", p.text())
		}
		for line := range strings.Lines(p.text()) {
			var usd, eur string
			if _, err := fmt.Sscanf(line, "reads %q %q\n", &usd, &eur); !strings.HasPrefix(line, "loads") && (err != nil || usd != eur || usd == "") {
				t.Errorf("one %s", line)
			}
		}
	}
	// The times of files are a little behind the clock.
	if n, most := loads(), int(time.Since(begun)/(maxAge-20*time.Millisecond))+1; n > most {
		t.Errorf("the rates were loaded %d times, want %d at most", n, most)
	}
}
