package replication

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

const ms = time.Millisecond

// node is a lock table in shards. Each node has its own seed, so a key is in different shards on
// different nodes.
type node struct {
	shards []*locktable.Shard
	seed   int
	cfg    locktable.Config
	now    *locktable.Time
}

func newNode(shards, seed int, now *locktable.Time, next func() (uint64, bool)) *node {
	n := &node{seed: seed, now: now, cfg: locktable.Config{
		DefaultLease: 4 * ms, MaxLease: 15 * ms, ReattachGrace: 5 * ms,
		RememberFinished: 20 * ms, MaxFinished: 65536, MaxWaitersPerKey: 5,
		Seed: uint64(seed), NextToken: next, Record: true,
	}}
	for range shards {
		n.shards = append(n.shards, locktable.New(n.cfg))
	}
	return n
}

func (n *node) shardOf(key []byte) *locktable.Shard { return n.shard(locktable.HashKey(key)) }

func (n *node) shard(hash uint64) *locktable.Shard {
	return n.shards[(hash+uint64(n.seed))%uint64(len(n.shards))]
}

// follow makes all shards standbys.
func (n *node) follow() *node {
	for _, sp := range n.shards {
		sp.Follow(*n.now)
	}
	return n
}

func (n *node) apply(c *locktable.Change) {
	if c.Kind != locktable.TokenSeen {
		n.shard(c.KeyHash()).Apply(*n.now, c)
		return
	}
	for _, sp := range n.shards {
		sp.Apply(*n.now, c)
	}
}

func (n *node) digest() string {
	var all []byte
	for _, sp := range n.shards {
		all = sp.Digest(all)
	}
	lines := strings.SplitAfter(string(all), "\n")
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// rest is the state that is not in a digest.
type rest struct {
	highest  uint64
	finished map[[16]byte]bool // not those that may be forgotten
}

func (n *node) rest(t *rapid.T) rest {
	out := rest{finished: map[[16]byte]bool{}}
	src := NewSource(len(n.shards), func(shard int, f func(*locktable.Shard)) { f(n.shards[shard]) }, nil,
		func() locktable.Time { return *n.now }, (*locktable.Shard).Snapshot)
	for more := true; more; {
		var b []byte
		for b, _, more = src.Rows(MaxFrame, nil); len(b) > 0; {
			var rec Record
			var err error
			if b, err = DecodeRecord(b, &rec); err != nil {
				t.Fatal(err)
			}
			switch c := &rec.Change; c.Kind {
			case locktable.TokenSeen:
				out.highest = max(out.highest, c.Token)
			case locktable.FinishedEarlier:
				if c.Age < n.cfg.RememberFinished-ms {
					out.finished[c.Pair] = true
				}
			}
		}
	}
	return out
}

// copySink applies a stream to a node's table.
type copySink struct {
	*node
	staged *node
}

func (c *copySink) Apply(r *Record) {
	if r.Kind == TableChange {
		c.apply(&r.Change)
	}
}

func (c *copySink) Stage() {
	c.staged = newNode(len(c.shards), c.seed, c.now, nil).follow()
}

func (c *copySink) StageApply(r *Record) {
	if r.Kind == TableChange {
		c.staged.apply(&r.Change)
	}
}

func (c *copySink) Install() {
	for i, sp := range c.shards {
		sp.Install(c.staged.shards[i], *c.now)
	}
	c.staged = nil
}

// server makes random calls of a node's table, and logs the changes.
type server struct {
	*node
	t       *rapid.T
	log     *Log
	granted []grant
	tags    uint64
	bytes   int // of records
}

type grant struct {
	session  locktable.Session
	key      string
	token    uint64
	position locktable.Place
}

// after takes the changes and effects of a call, as a node does with the shard's lock held.
func (s *server) after(sp *locktable.Shard) {
	for _, e := range sp.Effects() {
		if e.Kind == locktable.Granted {
			s.granted = append(s.granted, grant{e.Session, string(e.Key), e.Token, e.Place})
		}
	}
	s.log.AppendChanges(sp.Changes())
}

func (s *server) step() {
	t := s.t
	key := []byte(rapid.SampledFrom([]string{"a", "b", "c", "d", "e", "f"}).Draw(t, "key"))
	// No nonce is used again after it may have been forgotten.
	drawNonce := func() locktable.Nonce {
		name := rapid.SampledFrom([]string{"n1", "n2", "n3", "n4"}).Draw(t, "nonce")
		return nonce(fmt.Sprintf("%s-%d", name, *s.now/locktable.Time(s.cfg.RememberFinished)))
	}
	sp, now := s.shardOf(key), *s.now
	session := locktable.Session(rapid.IntRange(1, 4).Draw(t, "session"))
	switch rapid.IntRange(0, 11).Draw(t, "call") {
	default:
		var n locktable.Nonce
		if rapid.IntRange(0, 3).Draw(t, "with nonce") > 0 {
			n = drawNonce()
		}
		s.tags++
		sp.Acquire(now, &locktable.Acquire{
			Session: session, Tag: s.tags, Key: key, Nonce: n,
			Wait:  rapid.SampledFrom([]time.Duration{-1, 0, 0, 2 * ms, 20 * ms}).Draw(t, "wait"),
			Lease: rapid.SampledFrom([]time.Duration{0, ms, 10 * ms}).Draw(t, "lease"),
			Share: rapid.SampledFrom([]uint16{0, 0, 2, protocol.AnyShare}).Draw(t, "share"),
		}, locktable.Refusals{})

	case 6, 7:
		if len(s.granted) == 0 {
			return
		}
		g := rapid.SampledFrom(s.granted).Draw(t, "grant")
		key = []byte(g.key)
		switch sp = s.shardOf(key); rapid.IntRange(0, 3).Draw(t, "what") {
		case 0, 1:
			sp.Release(now, key, g.token)
		case 2:
			sp.Keep(now, locktable.Keeper{Session: g.session}, key, g.token, 8*ms)
		case 3:
			sp.Undo(now, g.session, key, g.token, g.position)
		}
	case 8:
		sp.Cancel(now, key, drawNonce())
	case 9:
		for _, sp := range s.shards {
			sp.Drop(now, session)
			s.after(sp)
		}
		return
	case 10, 11:
		*s.now += locktable.Time(rapid.SampledFrom([]time.Duration{0, 1, ms, 3 * ms}).Draw(t, "time"))
		for _, sp := range s.shards {
			for more := true; more; {
				more = sp.Advance(*s.now, 2)
				s.after(sp)
			}
		}
		return
	}
	s.after(sp)
}

// TestTables checks that the copy of a real lock table equals it, after snapshots and tails.
func TestTables(t *testing.T) {
	var modes [Snapshot + 1]int
	compared, nonEmpty, finished, overruns := 0, 0, 0, 0
	rapid.Check(t, func(t *rapid.T) {
		var now locktable.Time
		tokens := uint64(0)
		next := func() (uint64, bool) { tokens++; return tokens, true }
		blocks := rapid.SampledFrom([]int{2, 20, 1000}).Draw(t, "blocks")
		srv := &server{node: newNode(3, 1, &now, next), t: t, log: newLog(Position{Term: Epoch{N: 1}}, Position{}, blocks, 2*MaxRecord)}
		sink := &copySink{node: newNode(2, 2, &now, nil).follow()}
		recv := NewReceiver(Position{})
		var sender *Sender
		streams := uint64(0)

		with := func(shard int, f func(*locktable.Shard)) {
			for range rapid.IntRange(0, 2).Draw(t, "before") {
				srv.step()
			}
			f(srv.shards[shard])
			for range rapid.IntRange(0, 2).Draw(t, "after") {
				srv.step()
			}
		}
		move := func() bool {
			if sender == nil {
				streams++
				sender = NewSender(srv.log, streams, recv.Position(), NewSource(len(srv.shards), with, srv.log, func() locktable.Time { return now }, (*locktable.Shard).Snapshot))
				modes[sender.Mode()]++
				recv.Expect(streams)
			}
			frame, ok, err := sender.Next(rapid.SampledFrom([]int{0, MaxFrame}).Draw(t, "most"), nil)
			if err != nil {
				if !errors.Is(err, ErrOverrun) {
					t.Fatal(err)
				}
				overruns++
				sender = nil
				return true
			}
			if ok {
				if err := recv.Frame(frame, sink); err != nil {
					t.Fatal(err)
				}
			}
			return ok
		}
		compare := func() {
			for move() {
			}
			want, got := srv.digest(), sink.digest()
			if recv.Position() != srv.log.Position() || got != want {
				t.Fatalf("at %v, the copy is\n%s\nat %v, want\n%s", recv.Position(), got, srv.log.Position(), want)
			}
			if want, got := srv.rest(t), sink.rest(t); got.highest != want.highest {
				t.Fatalf("the copy's highest token is %d, want %d", got.highest, want.highest)
			} else {
				for pair := range want.finished {
					if finished++; !got.finished[pair] {
						t.Fatalf("a finished request id is unknown to the copy")
					}
				}
			}
			if compared++; want != "" {
				nonEmpty++
			}
		}
		call := func(*rapid.T) { srv.step() }
		t.Repeat(map[string]func(*rapid.T){
			"call": call, "call2": call, "call3": call,
			"burst": func(*rapid.T) {
				for range rapid.IntRange(0, 60).Draw(t, "calls") {
					srv.step()
				}
			},
			"move":    func(*rapid.T) { move() },
			"move2":   func(*rapid.T) { move() },
			"cut":     func(*rapid.T) { sender = nil },
			"compare": func(*rapid.T) { compare() },
			"lose all": func(*rapid.T) {
				sender, recv = nil, NewReceiver(Position{})
			},
		})
		compare()
	})
	t.Logf("compared %d times, %d of them with something in it, %d finished request ids; %d tails, %d snapshots, %d overruns", compared, nonEmpty, finished, modes[Tail], modes[Snapshot], overruns)
	if !t.Failed() && !testing.Short() && (nonEmpty == 0 || finished == 0 || modes[Tail] == 0 || modes[Snapshot] == 0 || overruns == 0) {
		t.Error("too little has happened")
	}
}

// TestSource checks that portions obey the limit, and that their rows were true at their position.
func TestSource(t *testing.T) {
	var now locktable.Time
	tokens := uint64(0)
	n := newNode(3, 0, &now, func() (uint64, bool) { tokens++; return tokens, true })
	log := NewLog(Epoch{N: 1}, Position{}, 0)
	const keys = 2000
	for i := range keys {
		key := fmt.Appendf(nil, "%s%04d", strings.Repeat("k", i%240), i)
		sp := n.shardOf(key)
		sp.Acquire(0, &locktable.Acquire{Session: 1, Key: key, Nonce: nonce("n")}, locktable.Refusals{})
		sp.Effects()
		log.AppendChanges(sp.Changes())
	}
	locked, holds := false, 0
	all := (*locktable.Shard).Snapshot
	with := func(shard int, f func(*locktable.Shard)) {
		locked, holds = true, holds+1
		f(n.shards[shard])
		locked = false
		// Another request follows at once.
		rec := numbered(1)
		log.Append(&rec)
	}
	clock := func() locktable.Time {
		if !locked {
			t.Error("the time was asked for without the lock")
		}
		return now
	}
	for _, most := range []int{0, MaxRecord, 5000, MaxFrame} {
		for _, src := range []Source{NewSource(3, with, log, clock, all), NewSource(3, with, nil, clock, all)} {
			seen := map[string]bool{}
			highest, seenHighest := log.Pos(), uint64(0)
			holds = 0
			for more := true; more; {
				var b []byte
				var at uint64
				before := log.Pos()
				b, at, more = src.Rows(most, []byte("before"))
				b, ok := bytes.CutPrefix(b, []byte("before"))
				if !ok || len(b) > max(most, MaxRecord) {
					t.Fatalf("%d bytes, at most %d", len(b), most)
				}
				if at != 0 && (at < highest || at > before) {
					t.Fatalf("at %d, after %d, before %d", at, highest, before)
				}
				highest = max(highest, at)
				for len(b) > 0 {
					var rec Record
					var err error
					if b, err = DecodeRecord(b, &rec); err != nil {
						t.Fatal(err)
					}
					switch c := &rec.Change; c.Kind {
					case locktable.GrantMade:
						seen[string(c.Key)] = true
					case locktable.TokenSeen:
						seenHighest = max(seenHighest, c.Token)
					default:
						t.Fatalf("a row of kind %d", c.Kind)
					}
				}
			}
			if len(seen) != keys || seenHighest != tokens {
				t.Errorf("at most %d: %d keys, want %d; highest token %d, want %d", most, len(seen), keys, seenHighest, tokens)
			}
			if holds < keys/256 {
				t.Errorf("the locks were taken %d times: too much under one hold", holds)
			}
			if b, _, more := src.Rows(most, nil); len(b) > 0 || more {
				t.Errorf("after the end there is more: %x", b)
			}
		}
	}
}
