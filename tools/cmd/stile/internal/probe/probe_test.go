package probe

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
)

// table is the lock table of a server with only the profile core. Its short lease shortens the probe's pause.
type table struct {
	mu   sync.Mutex
	held map[string]string
}

var lastToken atomic.Int64

func (l *table) answer(line []string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	op, key := line[0], line[1]
	switch {
	case op == "A" && l.held[key] != "":
		return "T " + key
	case op == "A":
		if l.held == nil {
			l.held = map[string]string{}
		}
		l.held[key] = fmt.Sprint(lastToken.Add(1))
		return fmt.Sprintf("A %s %s 0.02", key, l.held[key])
	case op == "R" && l.held[key] == line[2]:
		delete(l.held, key)
		return strings.Join(line, " ")
	case op == "R":
		return "E R " + key + " not-held"
	}
	return "E " + op + " " + key + " unknown-op"
}

func (l *table) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = nil
}

func (l *table) wantEmpty(t *testing.T) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.held) > 0 {
		t.Errorf("still held: %v", l.held)
	}
}

// server answers a line of its connection number conn. An empty answer closes the connection.
type server func(conn int, line []string) string

func serving(l *table) server { return func(_ int, line []string) string { return l.answer(line) } }

func redirecting(to string) server {
	return func(_ int, line []string) string {
		if line[0] == "H" {
			return "H 1 standby:1 core,cluster"
		}
		return fmt.Sprintf("M %s %s %s", line[0], line[1], to)
	}
}

// named adds a hello, which needs the secret if there is one.
func (s server) named(name, secret string) server {
	return func(conn int, line []string) string {
		switch {
		case line[0] != "H":
			return s(conn, line)
		case secret != "" && line[len(line)-1] != secret:
			return "E H 1 unauthorized"
		}
		return "H 1 " + name + " core,cluster"
	}
}

func (s server) start(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for number := 0; ; number++ {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			go s.serve(number, c)
		}
	}()
	return listener.Addr().String()
}

func (s server) serve(number int, c net.Conn) {
	defer func() { _ = c.Close() }()
	for lines := bufio.NewScanner(c); lines.Scan(); {
		answer := s(number, strings.Fields(lines.Text()))
		if answer == "" {
			return
		}
		_, _ = fmt.Fprintln(c, answer)
	}
}

// closedPort refuses connections.
const closedPort = "127.0.0.1:1"

func probeOf(addrs ...string) *Settings { return &Settings{Addrs: addrs, Name: "test"} }

func wantTables(t *testing.T, r Result, tables int) {
	t.Helper()
	if len(r.Tables) != tables {
		t.Errorf("%d lock tables, want %d", len(r.Tables), tables)
	}
}

func wantErrors(t *testing.T, r Result, parts ...string) {
	t.Helper()
	if len(r.Targets) != len(parts) {
		t.Fatalf("targets %v, want %d", r.Targets, len(parts))
	}
	for i, target := range r.Targets {
		isRight := target.Err == nil && parts[i] == "" || target.Err != nil && parts[i] != "" && strings.Contains(target.Err.Error(), parts[i])
		if !isRight {
			t.Errorf("%v has the error %v, want %q", target, target.Err, parts[i])
		}
	}
}

func TestOneTableUnderTwoAddresses(t *testing.T) {
	t.Parallel()
	l := new(table)
	r := Run(t.Context(), probeOf(serving(l).start(t), serving(l).start(t)))
	wantTables(t, r, 1)
	wantErrors(t, r, "", "")
	l.wantEmpty(t)
}

func TestBalancerWhoseLastConnectionFindsAnotherTable(t *testing.T) {
	t.Parallel()
	var tables [2]table
	balancer := server(func(conn int, line []string) string { return tables[conn/(connectionsPerTarget-1)].answer(line) })
	wantTables(t, Run(t.Context(), probeOf(balancer.start(t))), 2)
	tables[0].wantEmpty(t)
	tables[1].wantEmpty(t)
}

func TestRedirectToAnotherTable(t *testing.T) {
	t.Parallel()
	unlisted := new(table)
	r := Run(t.Context(), probeOf(serving(new(table)).start(t), redirecting(serving(unlisted).start(t)).start(t)))
	wantTables(t, r, 2)
	unlisted.wantEmpty(t)
}

func TestGrantThatAFailoverLosesIsNoProof(t *testing.T) {
	t.Parallel()
	l := new(table)
	losing := server(func(conn int, line []string) string {
		if line[0] == "H" && conn%3 == 0 {
			l.forget()
		}
		return l.answer(line)
	})
	r := Run(t.Context(), probeOf(losing.start(t)))
	wantTables(t, r, 1)
	if !r.HasLostGrant {
		t.Error("the result does not say that it is in doubt")
	}
	l.wantEmpty(t)
}

func TestSplitBrainThatEndsAtOnceIsNoProof(t *testing.T) {
	t.Parallel()
	var steppingDown, staying table
	var split atomic.Pointer[time.Time]
	both := server(func(conn int, line []string) string {
		if conn > 0 {
			split.CompareAndSwap(nil, new(time.Now()))
			return strings.Replace(staying.answer(line), " 0.02", " 0.4", 1)
		}
		if line[0] == "R" && time.Since(*split.Load()) > 150*time.Millisecond {
			steppingDown.forget()
		}
		return strings.Replace(steppingDown.answer(line), " 0.02", " 0.4", 1)
	})
	wantTables(t, Run(t.Context(), probeOf(both.start(t))), 1)
}

func TestNextRoundReleasesTheGrantOfALostConnection(t *testing.T) {
	t.Parallel()
	l := new(table)
	s := probeOf(server(func(conn int, line []string) string {
		if line[0] == "R" && conn == 0 {
			return ""
		}
		return l.answer(line)
	}).start(t))
	s.RetryFor = time.Minute
	wantTables(t, Run(t.Context(), s), 1)
	l.wantEmpty(t)
}

func TestNextRoundCancelsAnAcquireWhoseAnswerWasLost(t *testing.T) {
	t.Parallel()
	l := new(table)
	var lost atomic.Value // the key and the nonce
	s := probeOf(server(func(conn int, line []string) string {
		switch {
		case line[0] == "H":
			return "H 1 node:1 core,resume"
		case line[0] == "A" && conn == 0:
			lost.Store(line[1] + " " + line[4])
			l.answer(line)
			return ""
		case line[0] == "C" && line[1]+" "+line[2] == lost.Load():
			l.forget()
			return strings.Join(line, " ")
		}
		return l.answer(line)
	}).start(t))
	s.RetryFor = time.Minute
	wantTables(t, Run(t.Context(), s), 1)
	l.wantEmpty(t)
}

func TestWaitsForAnActiveNode(t *testing.T) {
	t.Parallel()
	l := new(table)
	s := probeOf(server(func(conn int, line []string) string {
		if line[0] == "A" && conn == 0 {
			return "E A " + line[1] + " no-active"
		}
		return l.answer(line)
	}).start(t))
	s.RetryFor = time.Minute
	r := Run(t.Context(), s)
	wantTables(t, r, 1)
	wantErrors(t, r, "")
}

func TestInterruptionReleasesTheGrants(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	l := new(table)
	s := probeOf(server(func(conn int, line []string) string {
		if conn == 1 {
			interrupt()
		}
		return l.answer(line)
	}).start(t))
	s.RetryFor = time.Hour
	Run(ctx, s)
	l.wantEmpty(t)
}

// With an hour for retries, the test would time out if these got a second round.
func TestFailuresThatNeedNoRetry(t *testing.T) {
	t.Parallel()
	says := func(answer string) string { return server(func(int, []string) string { return answer }).start(t) }
	s := probeOf(closedPort, says("E H 1 unauthorized"), says("HTTP/1.1 400 Bad Request"), says("-ERR unknown command"), says("P word"))
	s.RetryFor = time.Hour
	wantErrors(t, Run(t.Context(), s), "refused", "unauthorized", "speaks HTTP", "Stile's protocol", "Stile's protocol")

	s.Addrs = []string{closedPort, serving(new(table)).start(t)}
	r := Run(t.Context(), s)
	wantErrors(t, r, "refused", "")
	wantTables(t, r, 1)
}

func TestEachIPAddressOfAName(t *testing.T) {
	t.Parallel()
	_, port, _ := net.SplitHostPort(serving(new(table)).start(t))
	s := probeOf("locks:"+port, "unknown:1")
	s.LookUp = func(_ context.Context, host string) ([]string, error) {
		if host != "locks" {
			return nil, errors.New("no such host")
		}
		// The second is no loopback address on macOS, so it may time out.
		return []string{"::1", "127.0.0.2", "127.0.0.1"}, nil
	}
	r := Run(t.Context(), s)
	wantErrors(t, r, "", "127.0.0.2", "::1", "no such host")
	for i, isUnused := range []bool{false, false, true, false} {
		if r.Targets[i].IsOfUnusedIPVersion != isUnused {
			t.Errorf("%v is of an unused IP version: %v", r.Targets[i], !isUnused)
		}
	}
}

func TestRedirects(t *testing.T) {
	t.Parallel()
	active := serving(new(table)).named("active:1", "").start(t)
	wantErrors(t, Run(t.Context(), probeOf(redirecting(active).start(t))), "")
	wantErrors(t, Run(t.Context(), probeOf(redirecting(closedPort).start(t))), "redirects to "+closedPort+", but")
	wantErrors(t, Run(t.Context(), probeOf(redirecting("0.0.0.0:1").start(t))), "unspecified")
	wantErrors(t, Run(t.Context(), probeOf(redirecting(redirecting(active).start(t)).start(t))), "does not serve")

	// Behind a mapping of ports, the list reaches the active node under another address.
	mapped := serving(new(table)).named(closedPort, "")
	wantErrors(t, Run(t.Context(), probeOf(redirecting(closedPort).start(t), mapped.start(t))), "", "")
	// Behind a load balancer, only some connections do.
	balancer := server(func(conn int, line []string) string {
		return []server{mapped, redirecting(closedPort)}[conn%2](conn, line)
	})
	wantErrors(t, Run(t.Context(), probeOf(balancer.start(t))), "can't use that redirect")
}

func TestSecretGoesOnlyToListedAddresses(t *testing.T) {
	t.Parallel()
	active := serving(new(table)).named("active:1", "sesame").start(t)
	s := probeOf(redirecting(active).start(t))
	s.Secret = "sesame"
	wantErrors(t, Run(t.Context(), s), "the secret is sent only to")
	s.Addrs = append(s.Addrs, active)
	wantErrors(t, Run(t.Context(), s), "", "")
}

func TestLoopbackRedirectOfAnotherMachine(t *testing.T) {
	t.Parallel()
	for _, to := range []string{closedPort, "[::1]:1", "LOCALHOST.:1"} {
		err := new(round).follow(t.Context(), &Target{IsLocal: false}, to)
		if !errors.Is(err, errForeignLoopback) {
			t.Errorf("%s: %v", to, err)
		}
	}
}

// Split reads a list as the client does.
func FuzzSplit(f *testing.F) {
	for _, list := range []string{"a", " a:1 ,,A.:1,b:2,", "::1,[::1],[::2]:7", "10.0.0.1,[::ffff:10.0.0.1]:5625", "5625"} {
		f.Add(list)
	}
	nowhere := client.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported })
	f.Fuzz(func(t *testing.T, list string) {
		c, err := client.Dial(t.Context(), list, nowhere, client.Logger(slog.New(slog.DiscardHandler)))
		if err != nil {
			return
		}
		defer func() { _ = c.Close() }()
		got := fmt.Sprintf("stile client of %v", Split(list))
		if got != c.String() {
			t.Errorf("%q: %s, want %s", list, got, c)
		}
	})
}
