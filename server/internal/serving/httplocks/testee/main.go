// Testee lets the conformance suite judge package httplocks as a client (conformance/TESTEE.md). It runs
// the HTTP server in front of the suite's servers, and calls that as docs/http.md says.
//
//   - main.go: the suite's commands
//   - caller.go: the calls over HTTP
//   - node.go: what stands for the node and its cluster
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"time"
)

type command struct {
	ID, Lock, Call int
	Do, Key        string
	Addrs          []string
	Secret, Value  string
	WaitMS         int64 `json:"wait_ms"`
	LeaseMS        int64 `json:"lease_ms"`
	Share          *int
}

type reply map[string]any

type testee struct {
	caller

	mu      sync.Mutex
	out     *json.Encoder
	locks   map[int]lock
	cancels map[int]context.CancelFunc
}

func main() {
	t := &testee{out: json.NewEncoder(os.Stdout), locks: map[int]lock{}, cancels: map[int]context.CancelFunc{}}
	t.say(reply{
		"stile_testee": 1, "client": "stiled --http", "version": "devel",
		"profiles": []string{"core", "keep", "ping", "hello", "resume", "share", "value", "secret"},
	})
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		var c command
		if err := json.Unmarshal(in.Bytes(), &c); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		ctx, cancel := context.WithCancel(context.Background())
		t.mu.Lock()
		t.cancels[c.ID] = cancel
		t.mu.Unlock()
		go func() {
			r := t.do(ctx, &c)
			r["id"] = c.ID
			t.say(r)
		}()
	}
}

func (t *testee) say(r reply) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_ = t.out.Encode(r) // the suite has gone
}

func (t *testee) do(ctx context.Context, c *command) (r reply) {
	t.mu.Lock()
	l, cancel := t.locks[c.Lock], t.cancels[c.Call]
	t.mu.Unlock()
	switch c.Do {
	case "dial":
		return t.dial(c)
	case "acquire":
		l, r = t.acquire(ctx, c)
		t.remember(c.ID, l)
	case "keep":
		l, r = t.keep(ctx, l, c)
		t.remember(c.Lock, l)
	case "release":
		return t.release(ctx, l)
	case "holder":
		return t.holder(ctx, c.Key)
	case "lock":
		return l.state()
	case "cancel":
		cancel()
		return reply{"ok": true}
	default:
		return reply{"unsupported": c.Do}
	}
	return r
}

// remember stores a lock, and reports its loss unless it has changed by the end of its lease.
func (t *testee) remember(id int, l lock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.locks[id] = l
	if l.token == "" {
		return
	}
	time.AfterFunc(time.Until(l.ends)-50*time.Millisecond, func() { // a timer may be late
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.locks[id] == l {
			_ = t.out.Encode(reply{"event": "lost", "lock": id})
		}
	})
}
