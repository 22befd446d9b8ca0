package machine

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

func TestNonces(t *testing.T) {
	for _, isTied := range []bool{false, true} {
		g := nonces{prefix: NoncePrefix([12]byte{1}, isTied)}
		if slices.Equal(g.prefix, NoncePrefix([12]byte{11: 1}, isTied)) || protocol.Tied(g.prefix) != isTied {
			t.Errorf("the prefix %s", g.prefix)
		}
		seen := map[nonce]bool{}
		for range 10000 {
			x := g.next()
			if seen[x] || !protocol.ValidNonce(x.bytes()) || len(x.bytes()) < 17 {
				t.Fatalf("the nonce %s", x.bytes())
			}
			seen[x] = true
		}
	}
	g := nonces{prefix: NoncePrefix([12]byte{}, false), count: 1<<64 - 2}
	last := g.next()
	if !protocol.ValidNonce(last.bytes()) {
		t.Errorf("the last nonce: %s", last.bytes())
	}
}

func bareConn() *Conn { return &Conn{m: &Machine{keys: keyStates{of: map[string]*keyState{}}}} }

func push(n *Conn, r *request) *request {
	r.conn = n
	r.keyState = n.m.keys.use(r.key)
	n.pending.push(r)
	return r
}

func TestPendingOrder(t *testing.T) {
	n := bareConn()
	push := func(op protocol.Op, key string) *request { return push(n, &request{op: op, key: key}) }
	const a, r = protocol.OpAcquire, protocol.OpRelease
	a1, b1, a2, r1 := push(a, "a"), push(a, "b"), push(a, "a"), push(r, "a")
	for _, want := range []*request{a1, r1, a2} {
		got := n.oldestPending(want.op, []byte(want.key))
		if got != want {
			t.Fatalf("the oldest %v %s is %+v; want %+v", want.op, want.key, got, want)
		}
		got.endPending()
	}
	if n.oldestPending(a, []byte("a")) != nil {
		t.Error("an acquire of a is left")
	}
	a3 := push(a, "a")
	if !slices.Equal(slices.Collect(n.pending.all.all()), []*request{b1, a3}) {
		t.Error("the rest is not in order")
	}
}

// Answers for different keys may come in any order, also those to releases.
func TestPendingAnsweredOutOfOrder(t *testing.T) {
	for _, order := range []string{"abc", "acb", "bac", "bca", "cab", "cba"} {
		n := bareConn()
		for _, key := range "abc" {
			push(n, &request{op: protocol.OpRelease, key: string(key)})
		}
		for _, op := range []protocol.Op{protocol.OpRelease, protocol.OpKeep} {
			for _, key := range order {
				r := n.oldestPending(op, []byte{byte(key)})
				if r == nil || r.op != op || r.key != string(key) {
					t.Fatalf("%s: the oldest %v %c is %+v", order, op, key, r)
				}
				r.endPending()
				push(n, &request{op: protocol.OpKeep, key: string(key)})
			}
		}
		if n.pending.all.len != 3 || n.oldestPending(protocol.OpRelease, []byte("a")) != nil {
			t.Errorf("%s: %d are left", order, n.pending.all.len)
		}
	}
}

func TestClashes(t *testing.T) {
	for _, test := range []struct {
		pending []position
		want    bool
	}{
		{[]position{{7, 1}, {7, 3}}, false},
		{[]position{{7, 1}, {7, 6}}, true}, // that one stood behind
		{[]position{{8, 1}}, true},
		{[]position{{}}, true}, // that one was not moved
		{[]position{{7, 1}, {}}, true},
		{[]position{{}, {7, 1}}, true},
	} {
		n := bareConn()
		for _, from := range test.pending {
			push(n, &request{op: protocol.OpAcquire, key: "k", movedFrom: from})
		}
		id := identity{isKnown: true, movedFrom: position{7, 5}}
		if id.clashes(n.m.keys.of["k"].acquiresOn(n)) != test.want {
			t.Errorf("behind %v: want %v", test.pending, test.want)
		}
		id.isKnown = false
		if id.clashes(n.m.keys.of["k"].acquiresOn(n)) {
			t.Error("a nonce that no server knows clashes with nothing")
		}
	}
}

func TestBackoff(t *testing.T) {
	var got []time.Duration
	for i := range 8 {
		got = append(got, backoff(i)/time.Millisecond)
	}
	if !slices.Equal(got, []time.Duration{5, 10, 20, 40, 80, 160, 250, 250}) {
		t.Error(got)
	}
}

func TestTooManyCalls(t *testing.T) {
	m := newWorld(t, 1).client("n0:1").m
	var last *Call
	for i := range 100_001 {
		last = new(Call)
		m.Acquire(last, "k", &Options{})
		if last.isFinished() != (i == 100_000) {
			t.Fatalf("call %d: %v", i+1, last.Err)
		}
	}
	if !errors.Is(last.Err, ErrTooManyCalls) || last.failure.Outcome != DidNotHappen {
		t.Errorf("%+v", last.failure)
	}
}

// The machine takes any bytes for answers without a panic, and afterwards still closes.
func FuzzReceived(f *testing.F) {
	f.Add("A a 7 30\nK a 7 30\nR a 7\n")
	f.Add("M A a n1:1\nE ? ? limit\n")
	f.Add("T a\nE A b spent\nW c 1 2 1\n")
	f.Fuzz(func(t *testing.T, text string) {
		w := newWorld(t, 1)
		c := w.client("n0:1")
		w.run(time.Second)
		for _, key := range allKeys {
			c.m.Acquire(new(Call), key, &Options{Renews: true})
			c.m.Who(new(Call), key, 0, 0, 0)
			c.m.ReleaseToken(new(Call), key, 7)
		}
		var lines protocol.Lines
		lines.Fed(copy(lines.Free(), text))
		w.wires[0].conn.Received(&lines)
		c.m.Close()
		for c.m.Deadline() != Never {
			c.m.SetTime(c.m.Deadline())
			c.m.Settle()
		}
		left := leftIn(c.m)
		if left != "" {
			t.Error("it still has", left)
		}
	})
}
