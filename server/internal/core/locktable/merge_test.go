package locktable

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/stile-lock/stile/protocol"
)

// The result does not depend on which side is the first argument.
func TestMergeRule(t *testing.T) {
	held := func(token uint64, until Time) claim { return claim{token: token, until: until} }
	ended := func(token uint64) claim { return claim{token: token, until: 9, ended: true} }
	for _, c := range []struct {
		name       string
		a, b, want claim
	}{
		{"the key is free", claim{}, claim{}, claim{}},
		{"one side granted it", held(7, 5), claim{}, held(7, 5)},
		{"the same on both sides", held(7, 5), held(7, 5), held(7, 5)},
		{"kept on one side", held(7, 5), held(7, 8), held(7, 8)},
		{"granted on both sides", held(7, 9), held(8, 5), held(8, 5)},
		{"a client ended the greater one", held(7, 5), ended(8), held(7, 5)},
		{"a client ended the lower one", ended(7), held(8, 5), held(8, 5)},
		{"clients ended both", ended(7), ended(8), claim{}},
		{"a client ended the only one", ended(7), claim{}, claim{}},
	} {
		if got := merge(c.a, c.b); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
		if got := merge(c.b, c.a); got != c.want {
			t.Errorf("%s, swapped: %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestMergeWaiters(t *testing.T) {
	queue := func(waiters ...any) (queue []Change) {
		for i := 0; i < len(waiters); i += 2 {
			queue = append(queue, Change{Nonce: MakeNonce([]byte(waiters[i].(string))), Age: time.Duration(waiters[i+1].(int))})
		}
		return queue
	}
	for _, c := range []struct{ a, b, want []Change }{
		{queue("a", 5), nil, queue("a", 5)},
		{queue("a", 5, "c", 3), queue("b", 4, "d", 2), queue("a", 5, "b", 4, "c", 3, "d", 2)},
		{queue("a", 5), queue("b", 5), queue("a", 5, "b", 5)},
		// The order within a side stays.
		{queue("a", 3, "b", 5), queue("c", 4), queue("c", 4, "a", 3, "b", 5)},
	} {
		for _, got := range [][]Change{mergeWaiters(c.a, c.b), mergeWaiters(c.b, c.a)} {
			if !slices.EqualFunc(got, c.want, func(a, b Change) bool { return a.Nonce == b.Nonce }) {
				t.Errorf("%v and %v make %v, want %v", c.a, c.b, got, c.want)
			}
		}
	}
}

// partition is an active node and its standby, until the partition makes both active.
type partition struct {
	sides  [2]*Shard
	token  [2]uint64
	active [2]bool
	now    Time
}

type partitionOp struct {
	pass time.Duration
	what string
	side int
	acq  Acquire
}

func newPartition() *partition {
	p := &partition{token: [2]uint64{0, 1 << 40}, active: [2]bool{true, false}}
	for i := range p.sides {
		cfg := roomy()
		cfg.Record, cfg.Seed = true, uint64(i)
		cfg.NextToken = func() (uint64, bool) { p.token[i]++; return p.token[i], true }
		p.sides[i] = New(cfg)
		p.sides[i].Shared(0, 0)
	}
	p.sides[1].Follow(0)
	return p
}

// replicate applies the changes of the last call to the other side if that is a standby.
func (p *partition) replicate(side int) {
	p.sides[side].Effects()
	changes := p.sides[side].Changes()
	for i := range changes {
		if !p.active[1-side] {
			p.sides[1-side].Apply(p.now, &changes[i])
		}
	}
}

func (p *partition) do(op *partitionOp) {
	p.now += Time(op.pass)
	side := op.side
	if !p.active[side] {
		side = 0
	}
	s, key := p.sides[side], op.acq.Key
	switch op.what {
	case "part":
		p.active[1] = true
		if p.sides[1].Standby() {
			p.sides[1].Promote(p.now, 0)
		}
		side = 1
	case "acquire":
		s.Acquire(p.now, &op.acq, Refusals{})
	case "release", "keep":
		if h, _, ok := s.Look(key, 0); ok && op.what == "release" {
			s.Release(p.now, key, h.Token)
		} else if ok {
			s.Keep(p.now, Keeper{Session: 1}, key, h.Token, op.acq.Lease)
		}
	case "cancel":
		s.Cancel(p.now, key, op.acq.Nonce)
	case "advance":
		s.Advance(p.now, 1000)
	}
	p.replicate(side)
}

// merge merges the table of the other side into this one, `times` times, and returns the
// result.
func (p *partition) merge(into, times int) string {
	s := p.sides[into]
	p.now += Time(ReserveFor)
	for side, s := range p.sides {
		s.Advance(p.now, 10000)
		p.replicate(side)
		s.Follow(p.now)
	}
	for range times {
		rows, _ := p.sides[1-into].SnapshotForMerge(p.sides[1-into].standbySince, 0, false).Next(p.now, 10000, nil)
		for i := range rows {
			s.Merge(p.now, &rows[i])
			s.Changes()
		}
		s.EndMerge(p.now)
		s.Changes()
	}
	return string(s.Digest(nil))
}

// The result of a merge does not depend on which side merges, and a repeated merge changes
// nothing.
func TestMergeCommutes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var ops []partitionOp
		parts := false
		for range rapid.IntRange(1, 40).Draw(t, "ops") {
			op := partitionOp{
				pass: rapid.SampledFrom([]time.Duration{ms, 20 * ms, time.Second}).Draw(t, "pass"),
				what: rapid.SampledFrom([]string{"acquire", "acquire", "acquire", "release", "keep", "cancel", "advance", "part"}).Draw(t, "what"),
				side: rapid.IntRange(0, 1).Draw(t, "side"),
				acq: Acquire{
					Session: Session(rapid.IntRange(1, 3).Draw(t, "session")),
					Key:     []byte(rapid.SampledFrom([]string{"a", "b"}).Draw(t, "key")),
					Lease:   rapid.SampledFrom([]time.Duration{500 * ms, 10 * time.Second}).Draw(t, "lease"),
					Nonce:   MakeNonce([]byte(rapid.SampledFrom([]string{"", "n1", "n2", "n3", "n4"}).Draw(t, "nonce"))),
				},
			}
			if rapid.Bool().Draw(t, "shares") {
				op.acq.Share = genShare.Draw(t, "share")
			}
			if op.what == "acquire" && !op.acq.Nonce.none() {
				// A repeated acquire asks for the same on both sides.
				op.acq.Lease = time.Second
				op.acq.Share = map[string]uint16{"n2": 2, "n3": 3, "n4": protocol.AnyShare}[string(op.acq.Nonce.Bytes())]
			}
			parts = parts || op.what == "part"
			if op.what != "cancel" || !op.acq.Nonce.none() {
				ops = append(ops, op)
			}
		}
		if !parts {
			ops = append(ops, partitionOp{what: "part"})
		}
		var got [3]string
		for i, how := range []struct{ into, times int }{{0, 1}, {1, 1}, {0, 2}} {
			p := newPartition()
			for j := range ops {
				p.do(&ops[j])
			}
			got[i] = p.merge(how.into, how.times)
		}
		if got[0] != got[1] {
			t.Fatalf("merged into the one side:\n%sinto the other:\n%s", got[0], got[1])
		}
		if got[0] != got[2] {
			t.Fatalf("merged once:\n%stwice:\n%s", got[0], got[2])
		}
	})
}

// mergeRows merges rows of another node, and returns how many locks are lost. A second passes after each row.
func (x *table) mergeRows(rows ...Change) (lost int) {
	x.Follow(x.at())
	for _, row := range rows {
		if x.Merge(x.at(), &row) {
			lost++
		}
		x.late(sec)
	}
	lost += x.EndMerge(x.at())
	x.at()
	return lost
}

func theirGrant(token uint64, nonce string, share uint16) Change {
	return Change{Kind: GrantMade, Key: keyK, Token: token, Nonce: named(nonce), Share: share, Lease: time.Minute}
}

func theirEnd(fp fingerprint) Change {
	return Change{Kind: FinishedEarlier, Pair: encodeFingerprint(fp)}
}

func TestWhatAMergeKeepsAndCounts(t *testing.T) {
	ours := named("ours")
	for name, tt := range map[string]struct {
		our            Acquire // it gets the token 2
		before         func(x *table)
		theirs         []Change
		holders        []uint64
		lost           int
		adopted, ended uint64
	}{
		"their greater token": {theirs: []Change{theirGrant(9, "", 0)}, holders: []uint64{9}, lost: 1, adopted: 1, ended: 1},
		"our greater token":   {theirs: []Change{theirGrant(1, "", 0)}, holders: []uint64{2}, lost: 1},
		"the same grant":      {theirs: []Change{theirGrant(2, "", 0)}, holders: []uint64{2}},
		"ours has run out": {
			before: func(x *table) { x.late(30 * sec) },
			theirs: []Change{theirGrant(1, "", 0)}, holders: []uint64{1}, adopted: 1,
		},
		"ours was released there": {
			our: Acquire{Nonce: ours}, theirs: []Change{theirEnd(fingerprintOf(keyK, &ours))}, ended: 1,
		},
		"ours was released there, and has no nonce": {
			theirs: []Change{theirEnd(tokenFingerprint(keyK, 2)), theirGrant(1, "", 0)}, holders: []uint64{1}, adopted: 1, ended: 1,
		},
		"theirs was cancelled here": {
			before: func(x *table) { x.Cancel(x.at(), keyK, named("theirs")) },
			theirs: []Change{theirGrant(9, "theirs", 0)}, holders: []uint64{2},
		},
		"shares that fit": {
			our: Acquire{Share: 2}, theirs: []Change{theirGrant(9, "", 2)}, holders: []uint64{2, 9}, adopted: 1,
		},
		"shares that don't fit": {
			our: Acquire{Share: 2}, theirs: []Change{theirGrant(8, "", 2), theirGrant(9, "", 2)},
			holders: []uint64{8, 9}, lost: 1, adopted: 2, ended: 1,
		},
		"they have the greatest share, and an older one than ours": {
			our: Acquire{Share: 2}, theirs: []Change{theirGrant(1, "", 2), theirGrant(9, "", 2)},
			holders: []uint64{1, 9}, lost: 1, adopted: 2, ended: 1,
		},
		"we have the greatest share, and they have granted our older one again": {
			our: Acquire{Share: 3, Nonce: ours},
			before: func(x *table) {
				x.take(Acquire{Session: 1, Key: []byte("third")})
				x.take(Acquire{Session: 2, Share: 3})
			},
			theirs: []Change{theirGrant(3, "ours", 3)}, holders: []uint64{3, 4}, adopted: 1, ended: 1,
		},
		"we have the greatest share, and an older one than theirs": {
			our: Acquire{Share: 2},
			before: func(x *table) {
				x.take(Acquire{Session: 1, Key: []byte("third")})
				x.take(Acquire{Session: 2, Share: 2})
			},
			theirs: []Change{theirGrant(3, "", 2)}, holders: []uint64{2, 4}, lost: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTable(t)
			x.take(Acquire{Session: 1, Key: []byte("other")})
			tt.our.Session = 1
			x.take(tt.our)
			if tt.before != nil {
				tt.before(x)
			}
			wantEqual(t, "lost locks", x.mergeRows(tt.theirs...), tt.lost)
			var holders []uint64
			for _, h := range x.Holders(keyK, 9) {
				holders = append(holders, h.Token)
			}
			if !slices.Equal(holders, tt.holders) {
				t.Errorf("the holders are %v, want %v", holders, tt.holders)
			}
			wantEqual(t, "adopted grants", x.Stats().Granted[Adopted], tt.adopted)
			wantEqual(t, "ended grants", x.Stats().Ended[EndedByMerge], tt.ended)
		})
	}
}

// The ages of their waiters count from the arrival of each row, however long the merge takes.
func TestAMergeOrdersTheWaitersOfBothSidesByAge(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Lease: time.Hour})
	for _, nonce := range []string{"at0", "at10", "at20", "at30", "at40", "at50"} {
		x.ask(Acquire{Session: 2, Nonce: named(nonce)})
		x.pass(10 * sec)
	}
	theirWaiter := func(nonce string, arrival uint64, age time.Duration) Change {
		return Change{Kind: WaiterQueued, Key: keyK, Nonce: named(nonce), Arrival: arrival, Age: age, Wait: Forever}
	}
	cancelled := named("at10")
	x.mergeRows(theirWaiter("at5", 1, 55*sec), theirWaiter("at35", 2, 26*sec), theirEnd(fingerprintOf(keyK, &cancelled)))

	_, waiters, _ := x.Look(keyK, 9)
	var since []time.Duration
	for _, w := range waiters {
		since = append(since, time.Duration(w.Since)/sec)
	}
	if want := []time.Duration{0, 5, 20, 30, 35, 40, 50}; !slices.Equal(since, want) {
		t.Errorf("the waiters came at the seconds %d, want %d", since, want)
	}
}

func TestAMergeKeepsTheLongerLeaseOfAGrant(t *testing.T) {
	x := newTable(t)
	x.pass(time.Hour)
	x.take(Acquire{Session: 1, Lease: 100 * sec})
	x.mergeRows(theirGrant(1, "", 0))
	x.wantLeft(99*sec + 100*ms) // with the allowance for the drift of clocks
}
