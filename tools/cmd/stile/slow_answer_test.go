//go:build unix

package main

import (
	"bufio"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/relay"
)

// relayWith passes connections on to a node. Each line of the client goes through request, and each line of the
// node is held up for delay.
func relayWith(t *testing.T, node string, delay time.Duration, request func(line string) string) string {
	t.Helper()
	type answer struct {
		line string
		due  time.Time
	}
	r, err := relay.Start(relay.Config{Targets: []string{node}, Carry: func(client, server *net.TCPConn) error {
		answers := make(chan answer, 100)
		go func() {
			defer close(answers)
			for lines := bufio.NewScanner(server); lines.Scan(); {
				answers <- answer{lines.Text() + "\n", time.Now().Add(delay)}
			}
		}()
		go func() {
			for lines := bufio.NewScanner(client); lines.Scan(); {
				_, _ = io.WriteString(server, request(lines.Text()+"\n")) // a failure ends the answers too
			}
			_ = server.CloseWrite()
		}()
		for a := range answers {
			time.Sleep(time.Until(a.due))
			_, _ = io.WriteString(client, a.line) // a failure ends the requests too
		}
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r.Addr
}

func TestASlowAnswerSkipsNoCommand(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	far := []string{"STILE_ADDRS=" + relayWith(t, n.addr, 300*time.Millisecond, strings.Clone)}
	run(t, n.env(), "acquire", "busy", "--lease", "1h").want(t, 0)
	type outcome struct {
		status int
		prints bool
	}
	all := map[*process]outcome{}
	for free, command := range map[string]string{
		"a": "lock KEY --no-wait -- echo ran",
		"b": "lock KEY --also z --no-wait -- echo ran",
		"c": "lock KEY --wait 50ms -- echo ran",
		"d": "lock KEY --wait 1s -- echo ran",
		"e": "acquire KEY --wait 1s",
		"f": "acquire KEY --no-wait --retry-for 30s",
		"g": "once KEY --every 1m --wait 0s --conflict-exit-code 121 -- echo ran",
		"h": "once KEY --every 1m --wait 350ms --conflict-exit-code 121 -- echo ran",
	} {
		for key, want := range map[string]outcome{free: {0, true}, "busy": {121, false}} {
			args := strings.Fields(strings.NewReplacer("KEY", key, " z ", " z"+key+" ").Replace(command))
			all[begin(t, far, args...)] = want
		}
	}
	for p, want := range all {
		r := p.end(t, 40*time.Second).result()
		if (outcome{r.status, r.stdout != ""}) != want {
			t.Errorf("%v: %+v; want %+v", p.cmd.Args[1:], r, want)
		}
	}
}

// The lease ends in an outage that begins between the grant and the command.
func TestOnceBlamesTheOutageForALossBeforeItsCommand(t *testing.T) {
	t.Parallel()
	var isCutOff atomic.Bool
	addr := relayWith(t, startNode(t).addr, 0, func(line string) string {
		if strings.HasPrefix(line, "A job#max ") {
			isCutOff.Store(true)
		}
		if isCutOff.Load() {
			return ""
		}
		return line
	})
	r := run(t, []string{"STILE_ADDRS=" + addr}, "once", "job", "--every", "1h", "--lease", "2s", "--grace", "100ms", "--", "echo", "ran")
	r.want(t, 122, addr)
	if r.stdout != "" {
		t.Errorf("the command has printed %q", r.stdout)
	}
}
