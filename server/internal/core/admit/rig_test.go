package admit

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

const holdFor = 2 * time.Second

// rig is a node with one shard, and the account "a", which may lock the keys that begin with "k".
type rig struct {
	*Shard
	t       *testing.T
	now     locktable.Time
	token   uint64
	answers []string
}

func newRig(t *testing.T, quotas string) *rig {
	g := &rig{t: t}
	n := New(Config{
		MaxWaiters: 50, MaxWatchers: 50, MaxConnections: 10, DefaultLease: time.Minute, HoldFor: holdFor,
		Shards: 1, Accounts: accounts.NewRegistry(),
	})
	g.Shard = n.NewShard(locktable.New(locktable.Config{
		DefaultLease: time.Minute, MaxLease: time.Hour, ReattachGrace: time.Second, MaxFinished: 100, MaxWaitersPerKey: 100,
		NextToken: func() (uint64, bool) { g.token++; return g.token, true },
	}))
	g.setAccounts("keys: k" + quotas)
	return g
}

func (g *rig) setAccounts(rules string) {
	f, err := accounts.Parse([]byte("a: {secret-file: a, "+rules+"}"), accounts.Sources{
		Secrets: func(string) ([][]byte, error) { return [][]byte{[]byte("secret")}, nil },
		Taken:   func([]byte) string { return "" },
	})
	if err != nil {
		g.t.Fatal(err)
	}
	g.node.Accounts.Replace(f)
	g.RulesChanged(g.now)
	g.deliver()
}

func (g *rig) setMode(mode contract.Mode) {
	g.SetMode(g.now, mode, g.deliver)
	g.deliver()
}

func (g *rig) note(kind locktable.Kind, code protocol.Code, tag uint64) {
	answer := map[locktable.Kind]string{locktable.Granted: "granted", locktable.TimedOut: "timed out", locktable.Moved: "moved", locktable.Seen: "seen"}[kind]
	if code != 0 {
		answer = strings.TrimSpace(code.String() + " " + g.node.Explain(g.node.Accounts.Named("a"), code, tag))
	}
	g.answers = append(g.answers, answer)
}

func (g *rig) deliver() {
	for _, e := range g.Effects() {
		g.note(e.Kind, e.Code, e.Tag)
	}
	for _, v := range g.Table.Sightings() {
		g.note(v.Kind, v.Code, v.Tag)
	}
	g.Publish()
	if g.Due() != nil {
		g.Resume(g.now)
		g.deliver()
	}
}

func (g *rig) request(session locktable.Session, line string) *Request {
	a := g.node.Accounts.Named("a")
	r := &Request{Session: session, Read: g.now, Account: a, Owner: locktable.NewOwner("a", a.Number, "client"), Pending: 1}
	if code := protocol.ParseRequest([]byte(line), &r.Request); code != 0 {
		g.t.Fatalf("%q: %v", line, code)
	}
	return r
}

// ask returns the answers that a line causes at once.
func (g *rig) ask(session locktable.Session, line string) string {
	return g.send(g.request(session, line))
}

// send returns the answers that a request causes at once. Like a connection, it then reuses the memory of the line.
func (g *rig) send(r *Request) string {
	moved := false
	g.answers = nil
	switch r.Op {
	case protocol.OpAcquire:
		moved = !g.Acquire(g.now, r)
	case protocol.OpWho:
		moved = !g.Watch(g.now, r)
	default:
		changed := g.Change(g.now, r)
		moved = changed.Moved
		if !moved {
			g.note(locktable.Granted, changed.Code, 0)
		}
	}
	if moved {
		g.note(locktable.Moved, 0, 0)
	}
	g.deliver()
	clear(r.Key)
	clear(r.Nonce)
	clear(r.Value)
	return strings.Join(g.answers, "|")
}

// withoutAccount returns a request of a client that may do everything.
func (g *rig) withoutAccount(session locktable.Session, line string) *Request {
	r := g.request(session, line)
	r.Account, r.Owner = nil, locktable.NewOwner("", 0, "client")
	return r
}

// withoutOwner returns a request of a client that has not said hello.
func (g *rig) withoutOwner(session locktable.Session, line string) *Request {
	r := g.withoutAccount(session, line)
	r.Owner = nil
	return r
}

func (g *rig) pass(d time.Duration) {
	g.now += locktable.Time(d)
	g.Advance(g.now, 100)
	g.deliver()
}

func (g *rig) wantLeft(key string, seconds time.Duration) {
	g.t.Helper()
	h, _, held := g.Table.Look([]byte(key), 0)
	if left := time.Duration(h.Until - g.now); !held || left != seconds*time.Second {
		g.t.Errorf("%s: held %v for %v more, want %d s", key, held, left, seconds)
	}
}

// want checks the codes of the answers that a line causes at once.
func (g *rig) want(session locktable.Session, line, want string) {
	g.t.Helper()
	g.ask(session, line)
	g.wantAnswers(line, want)
}

func (g *rig) wantAnswers(after, want string) {
	g.t.Helper()
	var codes []string
	for _, answer := range g.answers {
		code, _, _ := strings.Cut(answer, " ")
		codes = append(codes, code)
	}
	if got := strings.Join(codes, " "); got != want {
		g.t.Errorf("after %s: %q, want %q", after, got, want)
	}
	g.answers = nil
}

// wantFor is want for a request that differs from those of the rig's connections.
func (g *rig) wantFor(r *Request, want string) {
	g.t.Helper()
	line := fmt.Sprintf("%c %s of session %d", r.Op, r.Key, r.Session)
	g.send(r)
	g.wantAnswers(line, want)
}

// wantQueue checks the sessions of the waiters for a held key.
func (g *rig) wantQueue(key string, want ...locktable.Session) {
	g.t.Helper()
	_, waiters, _ := g.Table.Look([]byte(key), 1000)
	var got []locktable.Session
	for _, w := range waiters {
		got = append(got, w.Session)
	}
	if !slices.Equal(got, want) {
		g.t.Errorf("the sessions %v wait for %s, want %v", got, key, want)
	}
}
