package admit

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/accounts"
	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/internal/versions"
	"github.com/stile-lock/stile/server/locktable"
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
		MaxVersion: versions.Newest, Shards: 1, Accounts: accounts.NewRegistry(),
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

func (g *rig) setVersion(version int) {
	g.node.SetVersion(version)
	g.NoteVersion()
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
	r, moved := g.request(session, line), false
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
			g.note(locktable.Granted, changed.Code, changed.Tag)
		}
	}
	if moved {
		g.note(locktable.Moved, 0, 0)
	}
	g.deliver()
	return strings.Join(g.answers, "|")
}

// circumstances are all that can stand against a request.
type circumstances struct {
	line                  string
	mode                  contract.Mode
	values                support
	atMaxHeld, atQuota    bool
	diskFull, memoryFull  bool
	forbidden, needsValue bool
}

// want applies the rules in the order of the package's documentation.
func (c circumstances) want() string {
	op, full := protocol.Op(c.line[0]), c.diskFull || c.memoryFull
	changes := op != protocol.OpAcquire && op != protocol.OpWho
	waits := strings.Contains(c.line, "held")
	switch {
	case c.needsValue && c.values == lacking && op == protocol.OpAcquire:
		return "bad-request"
	case c.needsValue && c.values == lacking:
		return "unknown-op"
	case c.forbidden:
		return "forbidden account a has no right"
	case c.mode == contract.Redirect:
		return "moved"
	case c.mode == contract.Ending && (!changes || c.needsValue && c.values == unknown):
		return "stopping"
	case c.mode != contract.Serve && c.mode != contract.Ending:
		return "no-active"
	case c.needsValue && c.values == unknown:
		return "no-active the nodes have not agreed"
	case changes:
		return "granted"
	case op == protocol.OpWho && c.memoryFull:
		return "queue-full"
	case op == protocol.OpWho:
		return ""
	case c.atQuota:
		return "over-quota account a holds max-held (1)"
	case waits && c.diskFull:
		return "queue-full the disk of the active node is too full, as other files fill it"
	case waits && full:
		return "queue-full"
	case waits:
		return ""
	case c.diskFull:
		return "no-room the disk of the active node is too full, as other files fill it"
	case full || c.atMaxHeld:
		return "no-room too many locks"
	}
	return "granted"
}

func TestTheRulesApplyInTheirOrder(t *testing.T) {
	rng := rand.New(rand.NewPCG(4, 2))
	sometimes := func() bool { return rng.IntN(4) == 0 }
	lines := []string{"A kfree 0 30", "A kfree 0 30 =v", "A kheld 0 30", "W kheld 1 0", "K kheld 1 30", "R kheld 1", "F kheld 1 30 =v"}
	seen := map[string]bool{}
	for range 3000 {
		c := circumstances{
			line: lines[rng.IntN(len(lines))], mode: contract.Serve, values: support(rng.IntN(3)),
			atMaxHeld: sometimes(), atQuota: sometimes(), diskFull: sometimes(), memoryFull: sometimes(), forbidden: sometimes(),
		}
		c.needsValue = c.line[0] == 'W' || strings.Contains(c.line, "=")
		if rng.IntN(2) == 0 {
			c.mode = contract.Mode(rng.IntN(6))
		}
		g := newRig(t, map[bool]string{true: ", max-held: 1"}[c.atQuota])
		g.ask(1, "A kheld 0 30")
		if c.forbidden {
			g.setAccounts("keys: other")
		}
		if c.atMaxHeld {
			g.node.MaxHeld = 1
		}
		if c.values == lacking {
			g.node.Introduce(1, versions.Agreed)
		}
		g.setVersion(map[support]int{offered: versions.Values, unknown: versions.Oldest, lacking: versions.Agreed}[c.values])
		g.node.SetDiskFull(c.diskFull, "other files")
		g.node.MemoryFull.Store(c.memoryFull)
		g.setMode(c.mode)
		got, want := g.ask(2, c.line), c.want()
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Fatalf("%+v: the answer is %q, want %q", c, got, want)
		}
		seen[want] = true
	}
	if len(seen) != 14 {
		t.Errorf("only these answers were tried: %v", seen)
	}
}

func TestHowLongARequestIsHeld(t *testing.T) {
	for _, tt := range []struct {
		mode    contract.Mode
		version int
		after   time.Duration // since the mode was set
		line    string
		want    time.Duration
	}{
		{contract.Serve, versions.Values, 0, "W k", 0},
		{contract.Hold, versions.Values, 0, "R k 1", holdFor},
		{contract.Freeze, versions.Values, 0, "A k 0.5 30", time.Second / 2},
		{contract.Hold, versions.Oldest, time.Minute, "W k 0 0.5", holdFor},
		{contract.Redirect, versions.Oldest, 0, "W k", 0},
		{contract.Serve, versions.Oldest, 0, "A k 0 30", 0},
		{contract.Serve, versions.Oldest, agreeWithin / 4, "A k 0 30 =v", agreeWithin * 3 / 4},
		{contract.Serve, versions.Oldest, agreeWithin, "W k", 0},
	} {
		g := newRig(t, "")
		g.setVersion(tt.version)
		g.setMode(contract.Hold)
		g.setMode(tt.mode)
		g.now += locktable.Time(tt.after)
		if got := max(0, time.Duration(g.HoldUntil(g.request(1, tt.line))-g.now)); got != tt.want {
			t.Errorf("%+v: held for %v", tt, got)
		}
	}
}

func TestAWaiterThatReturnsPassesEveryLimit(t *testing.T) {
	g := newRig(t, ", max-held: 2, max-waiting: 1")
	g.ask(1, "A k 0 30")
	g.ask(2, "A k 0 30 nonce")
	g.ask(1, "A k2 0 30")
	g.node.MaxHeld = 2
	g.node.DiskFull.Store(true)
	g.Table.Drop(g.now, 2)
	if got := g.ask(3, "A k 0 30 nonce") + g.ask(1, "R k 1"); got != "granted|granted" {
		t.Errorf("the answers are %q", got)
	}
}

func TestAReloadWaitsForTheEndOfAHandoff(t *testing.T) {
	g := newRig(t, "")
	g.ask(1, "A k 0 30")
	g.ask(2, "A k 0 30")
	g.setMode(contract.Freeze)
	g.setAccounts("keys: other")
	during := fmt.Sprint(g.answers)
	g.setMode(contract.Serve)
	if during != "[]" || len(g.answers) != 1 || !strings.HasPrefix(g.answers[0], "forbidden") {
		t.Errorf("the answers are %s during the handoff, and %q after it", during, g.answers)
	}
}
