package locktable

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

const sec = time.Second

var (
	keyK = []byte("k")

	// Ann and Bob share an account.
	ann = NewOwner("a", 1, "ann")
	bob = NewOwner("a", 1, "bob")
	eve = NewOwner("b", 2, "eve")
)

// table is a shard for the tests of single rules. Its tokens count from 1, and its default lease is 30 s.
// A second shard follows its changes, and must have the same table after each call.
type table struct {
	*Shard
	t        *testing.T
	follower *Shard
	clock    Time

	replies                []string // such as "2 granted", with the session
	ended, endedOnFollower []Ending
}

func newTable(t *testing.T) *table {
	x := &table{t: t, Shard: newNumberingShard(), follower: newNumberingShard()}
	x.follower.Follow(0)
	x.OnEnd(func(e *Ending) { x.ended = append(x.ended, cloneEnding(e)) })
	x.follower.OnEnd(func(e *Ending) { x.endedOnFollower = append(x.endedOnFollower, cloneEnding(e)) })
	return x
}

// newNumberingShard returns a shard that knows the numbers of the accounts a and b.
func newNumberingShard() *Shard {
	cfg := roomy()
	cfg.Record = true
	cfg.Owner = func(label []byte) *Owner {
		account, client := ParseOwner(label)
		return NewOwner(account, slices.Index([]string{"", "a", "b"}, account), client)
	}
	s := New(cfg)
	return s
}

func cloneEnding(e *Ending) Ending {
	clone := *e
	clone.Key, clone.By = bytes.Clone(e.Key), bytes.Clone(e.By)
	return clone
}

func named(nonce string) Nonce { return MakeNonce([]byte(nonce)) }

// at takes what the last call has caused, and returns the time for the next call.
func (x *table) at() Time {
	x.t.Helper()
	for _, e := range x.Effects() {
		x.noteReply(e.Session, e.Kind, e.Code)
	}
	for _, v := range x.Sightings() {
		x.noteReply(v.Session, v.Kind, v.Code)
	}
	for _, c := range x.Changes() {
		x.follower.Apply(x.clock, &c)
	}
	x.check()
	if got, want := x.follower.Digest(nil), x.Digest(nil); !bytes.Equal(got, want) {
		x.t.Fatalf("the standby has\n%sand the active node\n%s", got, want)
	}
	return x.clock
}

func (x *table) noteReply(session Session, kind Kind, code protocol.Code) {
	reply := map[Kind]string{Granted: "granted", TimedOut: "timed out", Moved: "moved", Seen: "seen"}[kind]
	if kind == Refused {
		reply = code.String()
	}
	x.replies = append(x.replies, fmt.Sprintf("%d %s", session, reply))
}

// late lets time pass without a call.
func (x *table) late(d time.Duration) { x.clock = x.at() + Time(d) }

// pass lets time pass, and calls Advance.
func (x *table) pass(d time.Duration) {
	x.late(d)
	x.Advance(x.at(), math.MaxInt)
}

// ask sends an acquire, for the key k unless it names another.
func (x *table) ask(a Acquire) {
	x.t.Helper()
	if a.Key == nil {
		a.Key = keyK
	}
	x.Acquire(x.at(), &a, Refusals{})
}

// take is ask for an acquire that must be granted at once.
func (x *table) take(a Acquire) {
	x.t.Helper()
	x.ask(a)
	x.wantReplies(fmt.Sprintf("%d granted", a.Session))
}

// keepAs renews a grant of k for the default lease.
func (x *table) keepAs(o *Owner, token uint64) bool {
	_, held := x.Keep(x.at(), Keeper{Session: 9, Owner: o}, keyK, token, 0)
	return held
}

// install makes the shard a standby, and replaces its table by one with these rows.
func (x *table) install(rows ...Change) {
	x.Follow(x.at())
	now := x.at()
	for _, s := range []*Shard{x.Shard, x.follower} {
		staged := newNumberingShard()
		staged.Follow(now)
		for _, row := range rows {
			staged.Apply(now, &row)
		}
		s.Install(staged, now)
	}
}

// wantReplies checks the replies since its last call.
func (x *table) wantReplies(want ...string) {
	x.t.Helper()
	x.at()
	if !slices.Equal(x.replies, want) {
		x.t.Errorf("the replies are %q, want %q", x.replies, want)
	}
	x.replies = nil
}

// holder returns the oldest holder of k. Its token is 0 if there is none.
func (x *table) holder() Holder {
	h, _, _ := x.Look(keyK, 0)
	return h.Holder
}

// wantLeft checks what is left of the lease of k.
func (x *table) wantLeft(want time.Duration) {
	x.t.Helper()
	if h := x.holder(); h.Token == 0 || h.Until-x.at() != Time(want) {
		x.t.Errorf("the holder is %+v at %v, want %v left", h, x.clock, want)
	}
}

// wantEnded checks the endings so far on both shards, each such as "1 broken by ann".
func (x *table) wantEnded(want ...string) {
	x.t.Helper()
	x.at()
	for name, endings := range map[string][]Ending{"the active node": x.ended, "the standby": x.endedOnFollower} {
		var got []string
		for _, e := range endings {
			how := e.How.String()
			if e.Finished {
				how = "finished"
			}
			if len(e.By) > 0 {
				how += " by " + string(e.By)
			}
			got = append(got, fmt.Sprintf("%d %s", e.Token, how))
		}
		if !slices.Equal(got, want) {
			x.t.Errorf("%s tells of the endings %q, want %q", name, got, want)
		}
	}
}

// wantEqual checks one value.
func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
