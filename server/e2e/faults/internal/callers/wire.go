package callers

import (
	"context"
	cryptorand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// WireCaller is the name of the callers that speak the line protocol themselves.
const WireCaller = "wire"

// Wire speaks the line protocol without a client, one request at a time.
type Wire struct {
	*Target
	conn   *rig.Conn
	node   int  // the index of the node that is asked next
	pinned bool // to that node
}

// NewWire returns a caller that looks for the active node.
func NewWire(t *Target) *Wire { return &Wire{Target: t} }

// Worker returns the caller's activities.
func (w *Wire) Worker() Worker {
	return Worker{Caller: WireCaller, Pause: 30 * time.Millisecond, Activities: []Activity{
		{"lock", w.lock}, {"lock", w.lock}, {"watch", w.watch}, {"lock", w.lock}, {"abandon", w.abandon},
	}}
}

// Readers returns a worker for each node that asks only that node who holds a key. So a node that
// wrongly takes itself for the active one is asked, although no client is sent there.
func Readers(t *Target) (workers []Worker) {
	for node := range t.Nodes {
		w := &Wire{Target: t, node: node, pinned: true}
		read := Activity{fmt.Sprint("read at node ", node+1), w.read}
		workers = append(workers, Worker{Caller: WireCaller, Pause: 50 * time.Millisecond, Activities: []Activity{read}})
	}
	return workers
}

// answer is a node's final answer to a request.
type answer struct {
	fields     []string // nil: there was none
	sent, done time.Time
	repeated   bool // an earlier copy may have had an effect
}

func (a answer) is(op string) bool { return len(a.fields) > 0 && a.fields[0] == op }

func (a answer) refused(code string) bool {
	return a.is("E") && len(a.fields) > 3 && a.fields[3] == code
}

// token returns the token of an answer A, K or W. ParseUint leaves 0 if there is none.
func (a answer) token() uint64 {
	token, _ := strconv.ParseUint(a.fields[2], 10, 64)
	return token
}

// leaseEnd counts the lease of an answer A or K from the request (SPEC.md 13.11).
func (a answer) leaseEnd() time.Time {
	left, _ := time.ParseDuration(a.fields[3] + "s")
	return a.sent.Add(left)
}

// silentAfter is when a connection is given up, after the wait of its request.
const silentAfter = 3 * time.Second

// exchange sends one copy of a request.
func (w *Wire) exchange(line string, waits time.Duration) (a answer, err error) {
	err = w.connect()
	if err != nil {
		return a, err
	}
	a.sent = time.Now()
	text, err := w.conn.Ask(waits+silentAfter, "%s", line)
	a.done = time.Now()
	a.fields = strings.Fields(text)
	return a, err
}

// connect opens a connection, unless there is one.
func (w *Wire) connect() (err error) {
	if w.conn == nil {
		w.conn, err = w.dialWire(w.Nodes[w.node].Addr)
	}
	return err
}

// Close closes the connection.
func (w *Wire) Close() {
	if w.conn != nil {
		_ = w.conn.Close() // nothing is left to send
		w.conn = nil
	}
}

// ask sends a request to one node after the other, until one serves it.
func (w *Wire) ask(ctx context.Context, waits time.Duration, format string, args ...any) answer {
	line := fmt.Sprintf(format, args...)
	repeated := false
	for began := time.Now(); ctx.Err() == nil && time.Since(began) < retryFor; time.Sleep(20 * time.Millisecond) {
		a, err := w.exchange(line, waits)
		elsewhere := a.is("M") || a.refused("no-active") || a.refused("stopping") || a.refused("superseded")
		if err == nil && !elsewhere {
			a.repeated = repeated
			w.checkCode(line, a)
			return a
		}
		if w.pinned && err == nil {
			return a
		}
		repeated = repeated || err != nil && !a.sent.IsZero()
		w.Close()
		if !w.pinned {
			w.node = (w.node + 1) % len(w.Nodes)
		}
	}
	return answer{}
}

func (w *Wire) checkCode(line string, a answer) {
	if a.is("E") && !a.refused("not-held") && !a.refused("spent") {
		w.reportOdd(WireCaller, a.sent, "%s answered %q with %q", w.Nodes[w.node].Addr, line, strings.Join(a.fields, " "))
	}
}

func (w *Wire) acquire(ctx context.Context, g *judge.Grant, lease time.Duration) bool {
	a := w.ask(ctx, wait, "A %s %g %g %s /%d =%s", g.Key, wait.Seconds(), lease.Seconds(), cryptorand.Text(), max(g.Permits, 1), g.Value)
	if !a.is("A") {
		return false
	}
	g.Token = a.token()
	g.Got = a.done
	g.LeaseEnd = a.leaseEnd()
	w.Record.AddGrant(g)
	return true
}

// Hold acquires a new key for the rest of the run. It returns nil if that fails.
func (w *Wire) Hold(ctx context.Context) *judge.Grant {
	g := &judge.Grant{Caller: WireCaller, Key: w.unique("canary/"), Value: w.unique(WireCaller), Asked: time.Now()}
	granted := w.acquire(ctx, g, lastingLease)
	if !granted {
		return nil
	}
	return g
}

// Release releases any caller's grant, and reports whether a node has answered.
func (w *Wire) Release(ctx context.Context, g *judge.Grant) bool {
	first := g.ReleaseSent.IsZero()
	if first {
		g.ReleaseSent = time.Now()
	}
	a := w.ask(ctx, 0, "R %s %d", g.Key, g.Token)
	switch {
	case a.is("R"):
		g.Released = a.done
	case a.refused("not-held") && first && !a.repeated:
		g.Refused = a.done
	}
	return a.fields != nil
}

func (w *Wire) lock(ctx context.Context, random *rand.Rand) bool {
	g := w.newGrant(WireCaller, random)
	granted := w.acquire(ctx, g, lease)
	if !granted {
		return false
	}
	work(random)
	a := w.ask(ctx, 0, "K %s %d %g", g.Key, g.Token, lease.Seconds())
	switch {
	case a.is("K"):
		g.Renewed = a.done
		g.LeaseEnd = a.leaseEnd()
	case a.refused("not-held"):
		g.Refused = a.done
		return false
	}
	return w.Release(ctx, g)
}

// abandon leaves a lock to its lease.
func (w *Wire) abandon(ctx context.Context, random *rand.Rand) bool {
	g := w.newGrant(WireCaller, random)
	g.Abandoned = true
	g.Lease = abandonedLease
	return w.acquire(ctx, g, abandonedLease)
}

// Look asks who holds a key, and reports whether a node has told it.
func (w *Wire) Look(ctx context.Context, key string) bool {
	_, told := w.note(key, w.ask(ctx, 0, "W %s", key))
	return told
}

// note records an answer to W.
func (w *Wire) note(key string, a answer) (token uint64, told bool) {
	if !a.is("W") && !a.refused("not-held") {
		return 0, false
	}
	l := judge.Look{Caller: WireCaller, Key: key, Sent: a.sent, Done: a.done, Node: w.Nodes[w.node].Addr}
	if a.is("W") {
		l.Token = a.token()
		// Further fields may follow the value, or stand in its place (SPEC.md 4.9).
		if len(a.fields) > 5 && strings.HasPrefix(a.fields[5], "=") {
			l.Value = a.fields[5][1:]
		}
	}
	w.Record.AddLook(l)
	return l.Token, true
}

func (w *Wire) watch(ctx context.Context, random *rand.Rand) bool {
	key := pick(random, lockKeys)
	token, _ := w.note(key, w.ask(ctx, 0, "W %s", key))
	_, told := w.note(key, w.ask(ctx, wait, "W %s %d %g", key, token, wait.Seconds()))
	return told
}

// read succeeds also with a redirect, which is all that a standby answers.
func (w *Wire) read(ctx context.Context, random *rand.Rand) bool {
	key := pick(random, []string{*w.canary.Load(), pick(random, lockKeys)})
	a := w.ask(ctx, 0, "W %s", key)
	_, told := w.note(key, a)
	return told || a.is("M")
}
