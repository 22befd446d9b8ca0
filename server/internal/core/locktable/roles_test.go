package locktable

import (
	"bytes"
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/stile-lock/stile/protocol"
)

// pair is an active node and its standby, with sessions on both.
type pair struct {
	t      tb
	nodes  [2]*Shard
	active int
	now    Time
	ops    int
	tag    uint64
	token  uint64
	next   Session

	sessions [2][]Session
	pending  map[replyOrderKey][]uint64 // tags without a reply, oldest first
	newest   map[string]uint64          // the newest token of a key
	grants   [2][]granted               // the session may not have read them
}

type replyOrderKey struct {
	node    int
	session Session
	key     string
}

func newPair(t tb) *pair {
	p := &pair{t: t, pending: map[replyOrderKey][]uint64{}, newest: map[string]uint64{}}
	for i := range p.nodes {
		p.nodes[i] = New(Config{
			DefaultLease: 400 * ms, MaxLease: time.Second, ReattachGrace: 100 * ms,
			RememberFinished: 2 * time.Second, MaxFinished: 65536, MaxWaitersPerKey: 4, Record: true,
			Seed:      uint64(i),
			NextToken: func() (uint64, bool) { p.token++; return p.token, true },
		})
	}
	p.nodes[1].Follow(0)
	return p
}

func (p *pair) session(t *rapid.T) (int, Session) {
	node, i := rapid.IntRange(0, 1).Draw(t, "node"), genSession.Draw(t, "session")
	for len(p.sessions[node]) <= i {
		p.next++
		p.sessions[node] = append(p.sessions[node], p.next)
	}
	return node, p.sessions[node][i]
}

// after checks the effects of the last call on a node, and applies its changes to the other
// node. `ends` says whether the call may end a lease early.
func (p *pair) after(node int, ends bool) {
	p.t.Helper()
	p.ops++
	s := p.nodes[node]
	for _, e := range s.Effects() {
		of := replyOrderKey{node, e.Session, string(e.Key)}
		if len(p.pending[of]) == 0 || p.pending[of][0] != e.Tag {
			p.t.Fatalf("%v, but %v have no reply yet", show([]Effect{e}), p.pending[of])
		}
		p.pending[of] = p.pending[of][1:]
		if e.Kind != Granted {
			continue
		}
		p.newest[string(e.Key)] = e.Token
		if e.Repeat {
			continue
		}
		p.grants[node] = append(p.grants[node], granted{session: e.Session, key: string(e.Key), token: e.Token, shardPlace: e.Place})
	}
	if s.standby && len(s.changes) > 0 && node != p.active {
		p.t.Fatalf("a standby changed its table")
	}
	changes := s.Changes()
	for i := range changes {
		c := &changes[i]
		if c.Kind == GrantEnded && !ends && s.reservation.lasts(p.now) {
			p.t.Fatalf("a lease ended %v before the reservation did", time.Duration(s.reservation.until-p.now))
		}
		if c.Kind == GrantMade && s.reservation.lasts(p.now) {
			p.mayHave(s, c)
		}
		p.nodes[1-node].Apply(p.now, c)
	}
	want, got := p.nodes[p.active].Digest(nil), p.nodes[1-p.active].Digest(nil)
	if !bytes.Equal(want, got) {
		p.t.Fatalf("tables (-active +standby):\n%s", cmp.Diff(string(want), string(got)))
	}
	if len(p.nodes[1-p.active].effects) > 0 && node == p.active {
		p.t.Fatalf("a change caused a reply on a standby")
	}
}

// mayHave checks a grant that was made while keys are reserved: no earlier replicated
// waiter may be passed over. The other node still has the queue from before the grant.
func (p *pair) mayHave(s *Shard, c *Change) {
	p.t.Helper()
	before := p.nodes[0]
	if s == before {
		before = p.nodes[1]
	}
	lock := s.find(c.Key)
	of := uint64(math.MaxUint64)
	if !c.Nonce.none() {
		if id := before.findRequestID(fingerprintOf(c.Key, &c.Nonce)); before.requestOf(id) != nil {
			of = before.requestOf(id).place.arrival
		}
	}
	if lock == nil || lock.queue == 0 {
		return // the same call ended the grant, as by a cancel
	}
	for _, it := range s.queue(lock).replicas.items {
		if it.at < int64(min(of, math.MaxInt64)) {
			p.t.Fatalf("token %d of %q was granted before %s", c.Token, c.Key, s.nonceBytes(it.v.id))
		}
	}
}

func TestRoles(t *testing.T) {
	runs, ops := 0, 0
	genTime := rapid.SampledFrom([]time.Duration{0, 0, 0, ms, 20 * ms, 90 * ms, 240 * ms})
	genKey := rapid.SampledFrom(allKeys[:2])
	genNonce := rapid.SampledFrom(append([]string{"", "n3", "n4", "n5"}, allNonces...))
	genWait := rapid.SampledFrom([]time.Duration{protocol.NoQueue, 0, 0, 50 * ms, 500 * ms, 5 * time.Second})
	genLease := rapid.SampledFrom([]time.Duration{0, 10 * ms, 100 * ms, 300 * ms})
	genShareOrNone := rapid.SampledFrom([]uint16{0, 0, 0, 2, 3, protocol.AnyShare})
	rapid.Check(t, func(t *rapid.T) {
		p := newPair(t)
		pass := func(t *rapid.T) { p.now += Time(genTime.Draw(t, "time")) }
		ask := func(t *rapid.T) {
			pass(t)
			node, session := p.session(t)
			if node != p.active {
				return
			}
			p.tag++
			a := Acquire{
				Session: session, Tag: p.tag, Key: []byte(genKey.Draw(t, "key")),
				Wait: genWait.Draw(t, "wait"), Lease: genLease.Draw(t, "lease"),
				Nonce: MakeNonce([]byte(genNonce.Draw(t, "nonce"))), Share: genShareOrNone.Draw(t, "share"),
			}
			of := replyOrderKey{node, session, string(a.Key)}
			deferred := p.nodes[node].Acquire(p.now, &a, Refusals{})
			if !deferred {
				p.pending[of] = append(p.pending[of], p.tag)
			}
			p.after(node, false)
		}
		advance := func(t *rapid.T) {
			pass(t)
			for node, s := range p.nodes {
				more := s.Advance(p.now, genMost.Draw(t, "most"))
				p.after(node, false)
				if more || s.reservation.lasts(p.now) || s.standby {
					continue
				}
				for lock := range s.locks.All() {
					if q := s.queue(lock); q != nil && q.attached.len() > 0 && s.fits(lock, q.attached.items[0].v.share) {
						t.Fatalf("%q is not granted to its first waiter", s.key(lock))
					}
				}
			}
		}
		serve := func(t *rapid.T) {
			p.nodes[p.active].Serve(p.now)
			p.after(p.active, false)
		}
		release := func(t *rapid.T) {
			pass(t)
			key := genKey.Draw(t, "key")
			p.nodes[p.active].Release(p.now, []byte(key), p.newest[key])
			p.after(p.active, true)
		}
		t.Repeat(map[string]func(*rapid.T){
			"ask": ask, "ask2": ask, "ask3": ask,
			"advance": advance, "advance2": advance,
			"serve": serve, "serve2": serve,
			"release": release, "release2": release,
			"keep": func(t *rapid.T) {
				pass(t)
				key := genKey.Draw(t, "key")
				p.nodes[p.active].Keep(p.now, Keeper{Session: 1}, []byte(key), p.newest[key], genLease.Draw(t, "lease"))
				p.after(p.active, false)
			},
			"cancel": func(t *rapid.T) {
				pass(t)
				key, nonce := genKey.Draw(t, "key"), MakeNonce([]byte(genNonce.Draw(t, "nonce")))
				if !nonce.none() {
					p.nodes[p.active].Cancel(p.now, []byte(key), nonce)
					p.after(p.active, true)
				}
			},
			"refuse": func(t *rapid.T) {
				node, session := p.session(t)
				p.tag++
				key := genKey.Draw(t, "key")
				of := replyOrderKey{node, session, key}
				p.pending[of] = append(p.pending[of], p.tag)
				p.nodes[node].Answer(p.now, &Acquire{Session: session, Tag: p.tag, Key: []byte(key)}, Refused, protocol.CodeBadRequest)
				p.after(node, false)
			},
			"drop": func(t *rapid.T) {
				pass(t)
				node, session := p.session(t)
				for i, of := range p.sessions[node] {
					if of == session {
						p.sessions[node] = append(p.sessions[node][:i], p.sessions[node][i+1:]...)
						break
					}
				}
				for of := range p.pending {
					if of.session == session {
						delete(p.pending, of)
					}
				}
				p.nodes[node].Drop(p.now, session)
				p.after(node, true)
			},
			"undo": func(t *rapid.T) {
				pass(t)
				node := rapid.IntRange(0, 1).Draw(t, "node")
				if n := len(p.grants[node]); n > 0 {
					u := p.grants[node][n-1]
					p.grants[node] = p.grants[node][:n-1]
					p.nodes[node].Undo(p.now, u.session, []byte(u.key), u.token, u.shardPlace)
					p.after(node, true)
				}
			},
			"role": func(t *rapid.T) {
				pass(t)
				if genTenth.Draw(t, "now") > 2 {
					return
				}
				old := p.active
				held, wait := p.nodes[old].Held(), p.nodes[old].HeldRequests()+p.nodes[old].Waiting()
				p.nodes[old].Follow(p.now)
				if p.nodes[old].Held() != held || p.nodes[old].HeldRequests()+p.nodes[old].Waiting() < wait {
					t.Fatalf("requests were lost when the node became a standby")
				}
				p.after(old, false)
				p.active = 1 - old
				p.nodes[p.active].Promote(p.now, genTime.Draw(t, "gap"))
				p.after(p.active, false)
			},
			"sync": func(t *rapid.T) {
				// The standby gets a snapshot while it holds requests.
				s := p.nodes[1-p.active]
				staged := New(s.cfg)
				staged.Follow(p.now)
				held := s.HeldRequests()
				snapshot := p.nodes[p.active].Snapshot()
				for more := true; more; {
					var rows []Change
					rows, more = snapshot.Next(p.now, 3, nil)
					for i := range rows {
						staged.Apply(p.now, &rows[i])
					}
				}
				s.Install(staged, p.now)
				if s.HeldRequests() != held {
					t.Fatalf("%d requests are held, want %d", s.HeldRequests(), held)
				}
				p.after(1-p.active, false)
				p.after(p.active, false)
			},
			"merge": func(t *rapid.T) {
				// Another node was active at the same time.
				pass(t)
				s := p.nodes[p.active]
				s.Follow(p.now)
				p.after(p.active, false)
				for range rapid.IntRange(0, 3).Draw(t, "rows") {
					c := Change{
						Kind:    rapid.SampledFrom([]ChangeKind{GrantMade, FinishedEarlier, WaiterQueued}).Draw(t, "kind"),
						Key:     []byte(genKey.Draw(t, "key")),
						Nonce:   MakeNonce([]byte(genNonce.Draw(t, "nonce"))),
						Lease:   max(ms, genLease.Draw(t, "lease")),
						Wait:    rapid.SampledFrom([]time.Duration{50 * ms, Forever}).Draw(t, "wait"),
						Arrival: uint64(genTenth.Draw(t, "arrival")),
						Share:   genShareOrNone.Draw(t, "share"),
					}
					switch {
					case c.Kind == GrantMade:
						c.Token = rapid.SampledFrom([]uint64{1, p.token + 1, p.token + 5}).Draw(t, "token")
						p.token = max(p.token, c.Token)
					case c.Nonce.none():
						continue
					case c.Kind == FinishedEarlier:
						c = Change{Kind: c.Kind, Pair: encodeFingerprint(fingerprintOf(c.Key, &c.Nonce))}
					}
					s.Merge(p.now, &c)
					p.after(p.active, true)
				}
				s.EndMerge(p.now)
				p.after(p.active, true)
				s.Promote(p.now, 0)
				p.after(p.active, false)
			},
			"moved": func(t *rapid.T) {
				p.nodes[1-p.active].EndSessions(p.now, Moved, 0)
				p.after(1-p.active, false)
				for of, tags := range p.pending {
					if of.node != p.active && len(tags) > 0 {
						t.Fatalf("%v got no reply", tags)
					}
				}
			},
			"stop": func(t *rapid.T) {
				if genTenth.Draw(t, "now") == 0 {
					p.nodes[p.active].EndSessions(p.now, Refused, protocol.CodeStopping)
					p.after(p.active, false)
				}
			},
		})
		for i, node := range []int{p.active, 1 - p.active} {
			p.nodes[node].EndSessions(p.now, []Kind{Refused, Moved}[i], protocol.CodeStopping)
			p.after(node, false)
		}
		for of, tags := range p.pending {
			if len(tags) > 0 {
				t.Fatalf("%v of node %d never got a reply", tags, of.node)
			}
		}
		for _, node := range []int{p.active, 1 - p.active} {
			for s := p.nodes[node]; s.Next() != Never; {
				p.now = max(p.now, s.Next())
				for more := true; more; {
					more = s.Advance(p.now, 2)
					p.after(node, true)
				}
			}
		}
		for _, s := range p.nodes {
			nothingLeft(t, s)
			if n := s.heldRequests.len(); n != 0 {
				t.Fatalf("%d requests are still held", n)
			}
		}
		runs, ops = runs+1, ops+p.ops
	})
	t.Logf("%d operations in %d runs", ops, runs)
}

// A standby may forget a finished request later than the active node, which lets a client
// use the nonce again.
func TestStandbyForgetsLater(t *testing.T) {
	cfg := roomy()
	s := New(cfg)
	s.Follow(0)
	key := []byte("k")
	for i := range 10 {
		n := nonceOf(i)
		s.Apply(Time(i), &Change{Kind: RequestFinished, Key: key, Nonce: n})
	}
	n := nonceOf(3)
	for token, c := range []Change{
		{Kind: GrantMade, Nonce: n, Lease: time.Minute},
		{Kind: GrantEnded},
		{Kind: WaiterQueued, Nonce: n, Wait: Forever},
		{Kind: RequestFinished, Nonce: n},
		{Kind: WaiterQueued, Nonce: n, Wait: time.Second},
		{Kind: WaiterLeft, Nonce: n},
		{Kind: RequestFinished, Nonce: n},
	} {
		c.Key = key
		if token < 2 {
			c.Token = 1
		}
		s.Apply(100, &c)
		s.check()
	}
	if s.finished.n != 10 {
		t.Errorf("%d requests are finished, want 10", s.finished.n)
	}
	// The oldest are forgotten first, the repeated one last.
	s.Advance(Time(cfg.RememberFinished)+50, math.MaxInt)
	if last := s.finished.has(fingerprintOf(key, &n)); !last || s.finished.n != 1 {
		t.Errorf("%d requests are finished, the last one: %v", s.finished.n, last)
	}
}

func TestKeyHash(t *testing.T) {
	nonce := MakeNonce([]byte("n"))
	seen := map[uint64]int{}
	for i := range 64_000 {
		key := keyOf(i)
		want := HashKey(key)
		seen[want>>58]++
		seen[100+want%64]++
		for _, c := range []Change{
			{Kind: GrantMade, Key: key},
			{Kind: FinishedEarlier, Pair: encodeFingerprint(fingerprintOf(key, &nonce))},
		} {
			if got := c.KeyHash(); got != want {
				t.Fatalf("the hash of %s is %x, want %x", key, got, want)
			}
		}
	}
	for part, n := range seen {
		if n < 800 || n > 1200 {
			t.Errorf("%d of 64,000 keys are in part %d of 64", n, part)
		}
	}
	fp := fingerprintOf([]byte("k"), &nonce)
	if got := decodeFingerprint(encodeFingerprint(fp)); got != fp {
		t.Errorf("the decoded fingerprint is %v, want %v", got, fp)
	}
}
