package goclient

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/relay"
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
	return &node{rig.Serve(t, rig.Command(stiled, t.TempDir(), append(args, rig.OpenAdmin)...))}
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

// idleStatus is the status of a node that has finished its start. A node opens more files when it stores its first
// table, and only a grant waits for that.
func (n *node) idleStatus(t *testing.T) (s status) {
	t.Helper()
	c := dial(t, n.Addr)
	release(t, acquire(t, c, "first"))
	c.Close()
	within(t, 10*time.Second, "the first client is gone", func() bool {
		s = n.status(t)
		return s.Connections == 0
	})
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
	*relay.Relay
	deaf atomic.Bool // neither direction moves, nothing is closed
}

// startProxy starts a proxy. The function answer may change an answer; it returns "" to swallow it.
func startProxy(t *testing.T, to string, answer func(string) string) *proxy {
	t.Helper()
	p := new(proxy)
	carry := func(client, node *net.TCPConn) error {
		go p.copy(node, client, nil)
		p.copy(client, node, answer)
		return nil
	}
	var err error
	p.Relay, err = relay.Start(relay.Config{Targets: []string{to}, Carry: carry})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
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
		if p.deaf.Load() {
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

// coreOnly makes a node look like one that speaks core only.
func coreOnly(line string) string {
	if strings.HasPrefix(line, "H ") {
		return "E H 1 unknown-op\n"
	}
	return line
}
