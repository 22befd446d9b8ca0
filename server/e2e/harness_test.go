package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/invariants"
)

const (
	// patience is how long anything that must happen may take. It is for
	// machines that are very busy; nothing depends on it but how long a
	// failing test takes.
	patience = 20 * time.Second

	// tooLate is how late a lease, a wait or a hand-over may be here. What
	// the protocol asks for is 50 ms, where the machine has time.
	tooLate = 2 * time.Second
)

// stiled is the binary under test.
var stiled string

// helperEnv makes the test binary one of the helpers below instead.
const helperEnv = "STILED_E2E_HELPER"

var helpers = map[string]func(args []string) error{}

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	if name := os.Getenv(helperEnv); name != "" {
		if err := helpers[name](os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return 0
	}
	if signal.Ignored(syscall.SIGHUP) {
		// These tests run under nohup. What they start must not inherit that.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	flag.Parse()
	// These tests mostly wait; how many cores there are says little.
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		f.Value.Set("16")
	}
	return rig.RunTests(m.Run, &stiled, buildFlags()...)
}

// buildFlags build the server as the tests were built.
func buildFlags() (flags []string) {
	if raceEnabled {
		flags = append(flags, "-race")
	}
	if invariants.Enabled {
		flags = append(flags, "-tags", "invariants")
	}
	return flags
}

func mustBuild(t *testing.T, name, ldflags string) string {
	t.Helper()
	bin := filepath.Join(t.TempDir(), name)
	if err := rig.Build(bin, append(buildFlags(), "-ldflags", ldflags)...); err != nil {
		t.Fatal(err)
	}
	return bin
}

// process is a program under test. Its methods end the test if they fail.
type process struct {
	t *testing.T
	*rig.Process
}

// launch starts a program that ends with the test.
func launch(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	return &process{t, rig.Spawn(t, cmd)}
}

func (p *process) stderr() string { return strings.Join(p.Lines(), "\n") }

// waitFor waits until a line of stderr has the text, and returns the line.
func (p *process) waitFor(text string) string {
	p.t.Helper()
	line, err := p.WaitFor(text, patience)
	if err != nil {
		p.t.Fatal(err)
	}
	return line
}

// status waits for the end and returns the exit status, -1 for a signal.
func (p *process) status(within time.Duration) int {
	p.t.Helper()
	status, err := p.Wait(within)
	if err != nil {
		p.t.Fatal(err)
	}
	return status
}

func (p *process) signal(s os.Signal) {
	p.t.Helper()
	if err := p.Cmd.Process.Signal(s); err != nil {
		p.t.Fatal(err)
	}
}

// kill ends it as a power cut would.
func (p *process) kill() {
	p.t.Helper()
	p.signal(syscall.SIGKILL)
	p.status(patience)
}

// node is a running stiled.
type node struct {
	*process
	addr, admin string
	dir         string
	epoch       uint64
}

// start starts stiled on free ports of the loopback with a state directory of
// its own, and waits until it serves. Flags given here win.
func start(t *testing.T, flags ...string) *node {
	t.Helper()
	return startIn(t, t.TempDir(), flags...)
}

func startIn(t *testing.T, dir string, flags ...string) *node {
	t.Helper()
	return startBin(t, stiled, dir, flags...)
}

func startBin(t *testing.T, bin, dir string, flags ...string) *node {
	t.Helper()
	n := serve(t, dir, stiledCmd(bin, dir, flags...))
	var line struct {
		StateDir string `json:"state_dir"`
		Epoch    uint64
		Version  string
	}
	said := n.waitFor(`"stiled serves"`)
	if err := json.Unmarshal([]byte(said), &line); err != nil {
		t.Fatalf("%v: %s", err, said)
	}
	if n.addr == "" || line.StateDir != dir || line.Epoch == 0 || line.Version == "" {
		t.Errorf("the start line misses something: %s", said)
	}
	n.epoch = line.Epoch
	return n
}

// serve starts a node, and returns when it listens. In the end its stderr must hold nothing but log lines: no panic, and
// no report of the race detector.
func serve(t *testing.T, dir string, cmd *exec.Cmd) *node {
	t.Helper()
	s := rig.Serve(t, cmd)
	t.Cleanup(func() {
		s.Kill()
		if slices.ContainsFunc(s.Lines(), func(line string) bool { return !json.Valid([]byte(line)) }) {
			t.Error("stderr has more than the log")
		}
	})
	return &node{process: &process{t, s.Process}, addr: s.Addr, admin: s.Admin, dir: dir}
}

// on returns the node for use in a subtest.
func (n *node) on(t *testing.T) *node {
	p, m := *n.process, *n
	p.t, m.process = t, &p
	return &m
}

func stiledCmd(bin, dir string, flags ...string) *exec.Cmd {
	return rig.Command(bin, dir, append([]string{"--log-level=debug", rig.OpenAdmin}, flags...)...)
}

// state is what the node says of itself.
type state struct {
	Connections, Held, Waiting, Goroutines int
	Stopping, Ready                        bool
	Problems                               []string
	Cluster                                struct {
		Role   string
		InSync []int `json:"in_sync"`
	}
	Counts struct {
		Accepted int `json:"connections_accepted"`
	}
}

var statusClient = http.Client{
	Timeout:   patience,
	Transport: &http.Transport{DisableKeepAlives: true},
}

func (n *node) state() state {
	n.t.Helper()
	s, err := fetch(n.admin)
	if err != nil {
		n.t.Fatal(err)
	}
	return s
}

func fetch(admin string) (s state, err error) {
	resp, err := statusClient.Get("http://" + admin + "/status")
	if err != nil {
		return s, err
	}
	defer resp.Body.Close()
	return s, json.NewDecoder(resp.Body).Decode(&s)
}

// eventually waits until the node's state is as it should be.
func (n *node) eventually(what string, ok func(state) bool) time.Duration {
	n.t.Helper()
	begin := time.Now()
	for {
		s := n.state()
		if ok(s) {
			return time.Since(begin)
		}
		if time.Since(begin) > patience {
			n.t.Fatalf("not within %v: %s; the state is %+v", patience, what, s)
		}
		time.Sleep(2 * time.Millisecond)
	}
}

func (n *node) waiting(want int) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("%d waiting", want), func(s state) bool { return s.Waiting == want })
}

// client is somebody at a terminal.
type client struct {
	t *testing.T
	*net.TCPConn
	r *bufio.Reader
}

func (n *node) dial() *client {
	n.t.Helper()
	return n.dialWith(net.Dialer{})
}

func (n *node) dialWith(d net.Dialer) *client {
	n.t.Helper()
	d.Timeout = patience
	nc, err := d.Dial("tcp", n.addr)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { nc.Close() })
	return &client{t: n.t, TCPConn: nc.(*net.TCPConn), r: bufio.NewReader(nc)}
}

// dialAll opens many connections.
func (n *node) dialAll(many int) []*client {
	n.t.Helper()
	all := make([]*client, many)
	for i := range all {
		all[i] = n.dial()
	}
	return all
}

// send sends a line.
func (c *client) send(format string, args ...any) {
	c.t.Helper()
	c.write(fmt.Appendf(nil, format+"\n", args...))
}

// write sends bytes.
func (c *client) write(b []byte) {
	c.t.Helper()
	c.SetWriteDeadline(time.Now().Add(patience))
	if _, err := c.Write(b); err != nil {
		c.t.Fatalf("sending %.80q: %v", b, err)
	}
}

// line reads the next line.
func (c *client) line() string {
	c.t.Helper()
	c.SetReadDeadline(time.Now().Add(patience))
	line, err := c.r.ReadString('\n')
	if err != nil {
		c.t.Fatalf("reading a line: %q, %v", line, err)
	}
	return strings.TrimSuffix(line, "\n")
}

// want reads a line and compares it. After the code of an E line any text
// may follow.
func (c *client) want(format string, args ...any) {
	c.t.Helper()
	want := fmt.Sprintf(format, args...)
	if got := c.line(); !same(got, want) {
		c.t.Fatalf("got %.300q, want %.300q", got, want)
	}
}

func same(got, want string) bool {
	return got == want || strings.HasPrefix(want, "E ") && strings.HasPrefix(got, want+" ")
}

// grant reads the grant of a key and returns its token.
func (c *client) grant(key string) uint64 {
	c.t.Helper()
	line := c.line()
	f := strings.Split(line, " ")
	if len(f) != 4 || f[0] != "A" || f[1] != key {
		c.t.Fatalf("got %.300q, want a grant of %q", line, key)
	}
	token, err := strconv.ParseUint(f[2], 10, 63)
	if err != nil {
		c.t.Fatalf("%s: %v", line, err)
	}
	return token
}

// granted reads a grant made after a wait. Its lease may be told a little
// shorter than it was asked for, never longer (SPEC.md 3.3).
func (c *client) granted(key string, token uint64, lease float64) {
	c.t.Helper()
	var k string
	var got uint64
	var left float64
	line := c.line()
	if _, err := fmt.Sscanf(line, "A %s %d %g", &k, &got, &left); err != nil || k != key || got != token || left > lease || left < lease-tooLate.Seconds() {
		c.t.Fatalf("got %.300q, want A %s %d %v", line, key, token, lease)
	}
}

// acquire takes a key that is free.
func (c *client) acquire(key string, lease string) uint64 {
	c.t.Helper()
	c.send("A %s -1 %s", key, lease)
	return c.grant(key)
}

func (c *client) release(key string, token uint64) {
	c.t.Helper()
	c.send("R %s %d", key, token)
	c.want("R %s %d", key, token)
}

// inStep makes sure that all lines sent so far were read, and that nothing
// else was answered.
func (c *client) inStep() {
	c.t.Helper()
	c.send("P in-step")
	c.want("P in-step")
}

// quiet fails the test if anything comes within d.
func (c *client) quiet(d time.Duration) {
	c.t.Helper()
	c.SetReadDeadline(time.Now().Add(d))
	line, err := c.r.ReadString('\n')
	if !errors.Is(err, os.ErrDeadlineExceeded) || line != "" {
		c.t.Fatalf("got %q, %v, want silence", line, err)
	}
}

// closed waits for the node to close the connection in good order, after all
// it had to say.
func (c *client) closed() {
	c.t.Helper()
	c.SetReadDeadline(time.Now().Add(patience))
	rest, err := io.ReadAll(c.r)
	if err != nil || len(rest) > 0 {
		c.t.Fatalf("got %.300q, %v, want the end of the connection", rest, err)
	}
}

// reset ends the connection with an RST.
func (c *client) reset() {
	c.SetLinger(0)
	c.Close()
}

// lateness collects how late things were.
type lateness struct {
	t    *testing.T
	what string
	mu   sync.Mutex
	all  []time.Duration
}

// add judges one sample: how long after `begin` something came that was due
// after d.
func (l *lateness) add(begin time.Time, d time.Duration) {
	l.t.Helper()
	late := time.Since(begin) - d
	l.mu.Lock()
	l.all = append(l.all, late)
	l.mu.Unlock()
	if late < 0 {
		l.t.Errorf("%s of %v: %v early", l.what, d, -late)
	} else if late > tooLate {
		l.t.Errorf("%s of %v: %v late", l.what, d, late)
	}
}

func (l *lateness) print() {
	l.t.Helper()
	if len(l.all) == 0 {
		return
	}
	slices.Sort(l.all)
	at := func(q float64) time.Duration { return l.all[int(q*float64(len(l.all)-1))].Round(10 * time.Microsecond) }
	l.t.Logf("%s: %d samples, late by %v (half), %v (99 %%), %v (worst)", l.what, len(l.all), at(.5), at(.99), at(1))
}
