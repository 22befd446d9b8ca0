package realnode

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// stiled is the binary under test, built once.
var stiled string

func TestMain(m *testing.M) {
	if key := os.Getenv("EXIT_AFTER"); key != "" {
		exitAfterBlocks(key)
	}
	os.Exit(rig.RunTests(m.Run, &stiled))
}

// node is a stiled process that ends with the test.
type node struct{ *rig.Single }

func startNode(t *testing.T, args ...string) *node {
	t.Helper()
	return &node{rig.Serve(t, rig.Command(stiled, t.TempDir(), args...))}
}

type status struct{ Connections, Held, Waiting, Goroutines, Descriptors int }

func (n *node) status(t *testing.T) (s status) {
	t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 10 * time.Second}
	resp, err := client.Get("http://" + n.Admin + "/status")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&s); err != nil {
		t.Fatal(err)
	}
	s.Descriptors = descriptors(t, n.Cmd.Process.Pid)
	return s
}

func descriptors(t *testing.T, pid int) int {
	t.Helper()
	fds, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		t.Skipf("descriptors can't be counted here: %v", err)
	}
	return len(fds)
}

// within polls until ok, or fails after the time.
func within(t *testing.T, d time.Duration, what string, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(d)
	for !ok() {
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s", d, what)
		}
		time.Sleep(time.Millisecond)
	}
}

// proxy forwards lines between clients and a node.
type proxy struct {
	net.Listener
	to string
	// answer may change an answer; it returns "" to swallow it.
	answer func(line string) string

	mu    sync.Mutex
	conns []net.Conn
	deaf  bool // neither direction moves, nothing is closed
}

func startProxy(t *testing.T, to string, answer func(string) string) *proxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{Listener: l, to: to, answer: answer}
	t.Cleanup(func() {
		l.Close()
		p.cut()
	})
	go func() {
		for {
			down, err := l.Accept()
			if err != nil {
				return
			}
			up, err := net.Dial("tcp", to)
			if err != nil {
				down.Close()
				continue
			}
			p.mu.Lock()
			p.conns = append(p.conns, down, up)
			p.mu.Unlock()
			go p.copy(up, down, nil)
			go p.copy(down, up, answer)
		}
	}()
	return p
}

func (p *proxy) copy(dst, src net.Conn, change func(string) string) {
	defer dst.Close()
	defer src.Close()
	in := bufio.NewReader(src)
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		if p.isDeaf() {
			continue
		}
		if change != nil {
			line = change(line)
		}
		if _, err := io.WriteString(dst, line); err != nil {
			return
		}
	}
}

func (p *proxy) isDeaf() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.deaf
}

func (p *proxy) setDeaf(deaf bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deaf = deaf
}

// cut closes every connection there is.
func (p *proxy) cut() {
	p.mu.Lock()
	conns := p.conns
	p.conns = nil
	p.mu.Unlock()
	for _, c := range conns {
		c.Close()
	}
}

// coreOnly makes a node look like one that speaks core only.
func coreOnly(line string) string {
	if strings.HasPrefix(line, "H ") {
		return "E H 1 unknown-op\n"
	}
	return line
}
