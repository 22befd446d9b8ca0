package locktable

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/stile-lock/stile/protocol"
)

// tb is what the rig needs of *testing.T and *rapid.T.
type tb interface {
	Helper()
	Fatalf(format string, args ...any)
}

// rig makes every call on a Shard and on the model, and fails the test if their effects
// differ. The observer checks the effects as well.
type rig struct {
	t        tb
	shard    *Shard
	model    *model
	observer *observer
	copies   copies
	now      Time
	ops      int

	noTokens bool // there are no tokens

	lastTag     uint64
	lastSession Session
	connected   []Session
	unread      map[Session][]granted // grants that the client may not have read yet
	lost        []granted             // unread grants of dropped sessions
	newest      map[string]uint64     // the newest token known of a key
	older       map[string]uint64     // some token before it
	keyBuf      []byte

	onEffect func(e *Effect) // may be nil
}

// granted is what Undo needs, for the shard and for the model.
type granted struct {
	session                Session
	key                    string
	token                  uint64
	shardPlace, modelPlace Place
}

var owners = []*Owner{nil, NewOwner("", 0, "client"), NewOwner("a", 1, "client"), NewOwner("b", 2, "")}

func newRig(t tb, cfg Config, hashMask uint64) *rig {
	g := &rig{
		t:        t,
		observer: newObserver(t, cfg),
		unread:   map[Session][]granted{},
		newest:   map[string]uint64{},
		older:    map[string]uint64{},
	}
	source := func() func() (uint64, bool) {
		n := uint64(0)
		return func() (uint64, bool) {
			if g.noTokens {
				return 0, false
			}
			n++
			return n, true
		}
	}
	cfg.NextToken = source()
	cfg.Record = true
	cfg.Owner = func(label []byte) *Owner {
		return owners[slices.IndexFunc(owners, func(o *Owner) bool { return o != nil && bytes.Equal(o.label, label) })]
	}
	g.shard = New(cfg)
	g.shard.hashMask = hashMask
	cfg.NextToken = source()
	g.model = newModel(cfg)
	g.copies = newCopies(t, g.shard)

	g.observer.now = math.MinInt64
	return g
}

func (g *rig) connect() Session {
	g.lastSession++
	g.connected = append(g.connected, g.lastSession)
	return g.lastSession
}

// begin starts a call. Like that of a Shard, the time of the observer never goes back.
func (g *rig) begin() { g.observer.now = max(g.observer.now, g.now) }

// key returns the key in a buffer that `after` overwrites: a Shard must copy what it keeps.
func (g *rig) key(key string) []byte {
	g.keyBuf = append(g.keyBuf[:0], key...)
	return g.keyBuf
}

// after compares the effects of the last call.
func (g *rig) after() {
	g.t.Helper()
	g.ops++
	g.copies.follow()
	for i := range g.keyBuf {
		g.keyBuf[i] = '!'
	}
	got, want := g.shard.Effects(), g.model.effects()
	same := len(got) == len(want)
	for i := 0; same && i < len(got); i++ {
		a, b := &got[i], &want[i]
		same = a.Session == b.Session && a.Tag == b.Tag && a.Kind == b.Kind && a.Code == b.Code &&
			bytes.Equal(a.Key, b.Key) && a.Token == b.Token && a.Lease == b.Lease && a.Repeat == b.Repeat
	}
	if !same {
		g.t.Fatalf("effects (-model +shard):\n%s", cmp.Diff(show(want), show(got)))
	}
	g.observer.effects(got)
	for i, e := range got {
		if g.onEffect != nil {
			g.onEffect(&e)
		}
		if e.Kind != Granted {
			continue
		}
		key := string(e.Key)
		g.checkValue(&e)
		if e.Token > g.newest[key] {
			g.older[key], g.newest[key] = g.newest[key], e.Token
		}
		if !e.Repeat {
			g.unread[e.Session] = append(g.unread[e.Session], granted{
				session: e.Session, key: key, token: e.Token,
				shardPlace: e.Place, modelPlace: want[i].Place,
			})
		}
	}
	if got, want := g.shard.Held(), g.model.held(); got != want {
		g.t.Fatalf("%d keys held, want %d", got, want)
	}
	if got, want := g.shard.Waiting(), g.model.waiting(); got != want {
		g.t.Fatalf("%d waiters, want %d", got, want)
	}
	g.checkNext()
	g.checkStats()
}

// checkValue checks that a new grant has the value of the request that it answers.
func (g *rig) checkValue(e *Effect) {
	g.t.Helper()
	want := ""
	if e.Tag%3 == 0 {
		want = fmt.Sprint("value ", e.Tag)
	}
	for _, h := range g.shard.Holders(e.Key, math.MaxInt) {
		if h.Token == e.Token && !e.Repeat && h.Value != want {
			g.t.Fatalf("the grant to #%d has the value %q, want %q", e.Tag, h.Value, want)
		}
	}
}

// endingGrant is `after` for a call that may have ended a grant.
func (g *rig) endingGrant(key string, token uint64, nonce Nonce) {
	g.t.Helper()
	g.observer.grantEnds(key, token, nonce)
	g.after()
	g.observer.grantEnds("", 0, Nonce{})
}

// checkStats checks that the counters match the number of held keys.
func (g *rig) checkStats() {
	g.t.Helper()
	st := g.shard.Stats()
	made, over := st.Granted[Immediate]+st.Granted[FromQueue]+st.Granted[Adopted], uint64(0)
	for _, n := range st.Ended {
		over += n
	}
	if grants := len(g.model.grants); made-over != uint64(grants) {
		g.t.Fatalf("%d grants were counted and %d ends, but there are %d", made, over, grants)
	}
	if n := st.Wait.Count(); n != made {
		g.t.Fatalf("%d grants were made, and %d waits counted", made, n)
	}
	if n := st.Hold.Count(); n != over-st.Ended[Undone] {
		g.t.Fatalf("%d grants ended that were not undone, and %d holds were counted", over-st.Ended[Undone], n)
	}
}

// checkNext compares Next. A Shard may also want to forget finished requests, which the
// model does on every call.
func (g *rig) checkNext() {
	g.t.Helper()
	got, want := g.shard.Next(), g.model.next()
	if got == want {
		return
	}
	if len(g.model.finished) > 0 {
		first := g.model.finished[0].until
		if got < want && got >= first && got <= first+Time(g.model.cfg.RememberFinished/4) {
			return
		}
	}
	g.t.Fatalf("Next is %v, want %v", time.Duration(got), time.Duration(want))
}

// unlessWaiting returns the refusals of a node that has no room for a waiter, unless mayWait is true.
func unlessWaiting(mayWait bool) Refusals {
	if mayWait {
		return Refusals{}
	}
	return Refusals{Wait: protocol.CodeQueueFull}
}

func (g *rig) acquire(a Acquire, key string, mayQueue bool) {
	g.t.Helper()
	g.begin()
	g.lastTag++
	a.Tag = g.lastTag
	if a.Tag%3 == 0 {
		a.Value = fmt.Sprint("value ", a.Tag)
	}
	a.Owner = owners[a.Tag%uint64(len(owners))]
	a.Key = g.key(key)
	g.observer.acquire(&a)
	want := g.model.acquire(g.now, a, mayQueue)
	deferred := g.shard.Acquire(g.now, &a, unlessWaiting(mayQueue))
	if deferred != want {
		g.t.Fatalf("Acquire(%q) is deferred: %v, want %v", key, deferred, want)
	}
	if deferred {
		g.observer.forgetLast()
	}
	g.after()
	if deferred { // a node refuses it in the end, if its limit lasts
		g.lastTag--
		g.refuse(a.Session, key, protocol.CodeQueueFull)
	}
}

func (g *rig) refuse(session Session, key string, code protocol.Code) {
	g.t.Helper()
	g.begin()
	g.lastTag++
	g.observer.refuse(session, g.lastTag, key)
	k := g.key(key)
	g.model.refuse(g.now, session, g.lastTag, k, code)
	g.shard.Answer(g.now, &Acquire{Session: session, Tag: g.lastTag, Key: k}, Refused, code)
	g.after()
}

func (g *rig) release(key string, token uint64) bool {
	g.t.Helper()
	g.begin()
	k := g.key(key)
	want := g.model.release(g.now, k, token)
	got := g.shard.Release(g.now, k, token)
	if got != want {
		g.t.Fatalf("Release(%q, %d) = %v, want %v", key, token, got, want)
	}
	g.observer.release(key, token, got)
	if !got {
		token = 0
	}
	g.endingGrant(key, token, Nonce{})
	return got
}

func (g *rig) breakKey(key string, token uint64) (holder, next uint64) {
	g.t.Helper()
	g.begin()
	k := g.key(key)
	wantHolder, wantNext := g.model.breakKey(g.now, k, token)
	holder, next = g.shard.Break(g.now, k, token, "")
	if holder != wantHolder || next != wantNext {
		g.t.Fatalf("Break(%q, %d) = %d, %d, want %d, %d", key, token, holder, next, wantHolder, wantNext)
	}
	broken := holder == token && token != 0
	g.observer.release(key, token, broken) // the same rules hold for a break
	if !broken {
		token = 0
	}
	g.endingGrant(key, token, Nonce{})
	return holder, next
}

func (g *rig) keep(session Session, key string, token uint64, lease time.Duration) (time.Duration, bool) {
	g.t.Helper()
	g.begin()
	k := g.key(key)
	want, wantOK := g.model.keep(g.now, session, k, token, lease)
	got, ok := g.shard.Keep(g.now, Keeper{Session: session}, k, token, lease)
	if got != want || ok != wantOK {
		g.t.Fatalf("Keep(%q, %d, %v) = %v, %v, want %v, %v", key, token, lease, got, ok, want, wantOK)
	}
	g.after()
	g.observer.keep(key, token, got, ok)
	return got, ok
}

func (g *rig) cancel(key string, nonce Nonce) {
	g.t.Helper()
	g.begin()
	k := g.key(key)
	g.observer.cancel(key, nonce)
	g.model.cancel(g.now, k, nonce)
	g.shard.Cancel(g.now, k, nonce)
	g.endingGrant(key, 0, nonce)
}

// drop ends a session, which did not read the last `unread` grants. They wait for undoLost.
func (g *rig) drop(session Session, unread int) {
	g.t.Helper()
	g.begin()
	for i, s := range g.connected {
		if s == session {
			g.connected = append(g.connected[:i], g.connected[i+1:]...)
			break
		}
	}
	fresh := g.unread[session]
	delete(g.unread, session)
	g.lost = append(g.lost, fresh[len(fresh)-min(unread, len(fresh)):]...)
	g.observer.drop(session)
	g.model.drop(g.now, session)
	g.shard.Drop(g.now, session)
	g.after()
}

func (g *rig) undoLost(i int) {
	g.t.Helper()
	u := g.lost[i]
	g.lost = append(g.lost[:i], g.lost[i+1:]...)
	g.undo(u)
}

func (g *rig) undo(u granted) {
	g.t.Helper()
	g.begin()
	k := g.key(u.key)
	g.model.undo(g.now, u.session, k, u.token, u.modelPlace)
	g.shard.Undo(g.now, u.session, k, u.token, u.shardPlace)
	g.endingGrant(u.key, u.token, Nonce{})
}

func (g *rig) advance(most int) (more bool) {
	g.t.Helper()
	g.begin()
	want := g.model.advance(g.now, most)
	got := g.shard.Advance(g.now, most)
	if got != want {
		g.t.Fatalf("Advance(%v, %d) = %v, want %v", time.Duration(g.now), most, got, want)
	}
	g.after()
	return got
}

func (g *rig) endWaiters(code protocol.Code) {
	g.t.Helper()
	g.begin()
	g.model.endWaiters(g.now, code)
	g.shard.EndSessions(g.now, Refused, code)
	g.after()
}

// drain lets everything end, and checks that the shard is empty then.
func (g *rig) drain(dropFirst bool) {
	g.t.Helper()
	for dropFirst && len(g.connected) > 0 {
		g.drop(g.connected[0], 0)
	}
	for g.shard.Next() != Never {
		g.now = max(g.now, g.shard.Next())
		for g.advance(3) {
		}
	}
	g.observer.drained(g.connected)
	nothingLeft(g.t, g.shard)
}

func nothingLeft(t tb, s *Shard) {
	t.Helper()
	for what, n := range map[string]int{
		"keys": s.keys.Len(), "leases": s.leases.len(), "waits": s.waiters.len(), "reply orders": s.replyOrder.byKey.Len(),
		"sessions": len(s.replyOrder.bySession), "request ids": s.requestIDs.Len(), "finished requests": s.finished.n,
		"records": s.locks.Len() + s.keyTexts.Len() + s.furtherGrants.Len() + s.ids.Len() + s.nonceTails.Len() + s.queues.Len() + s.waitersWithID.Len() + s.owners.Len() + len(s.ties) + len(s.softBrokenBy) + len(s.keepers),
		"values":  s.extras.Len() + len(s.requestValues), "watchers": s.Watching() + len(s.watchers.byKey) + len(s.watchers.bySession),
	} {
		if n != 0 {
			t.Fatalf("%d %s are left", n, what)
		}
	}
}

func show(effects []Effect) []string {
	lines := []string{}
	for _, e := range effects {
		lines = append(lines, showEffect(&e, fmt.Sprintf("session %d", e.Session), fmt.Sprintf("#%d", e.Tag)))
	}
	return lines
}

func showEffect(e *Effect, session, tag string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s: ", session, tag)
	switch e.Kind {
	case Granted:
		fmt.Fprintf(&b, "%s granted, token %d, lease %v", e.Key, e.Token, e.Lease)
		if e.Repeat {
			b.WriteString(", repeated")
		}
	case TimedOut:
		fmt.Fprintf(&b, "%s timed out", e.Key)
	case Refused:
		fmt.Fprintf(&b, "%s refused: %v", e.Key, e.Code)
	case Moved:
		fmt.Fprintf(&b, "%s moved", e.Key)
	default:
		fmt.Fprintf(&b, "%s kind %d", e.Key, e.Kind)
	}
	return b.String()
}
