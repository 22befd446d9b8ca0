package locktable

import (
	"fmt"
	"slices"
	"testing"
	"time"
	"unsafe"

	"pgregory.net/rapid"

	"github.com/stile-lock/stile/protocol"
)

func valueShard(firstToken uint64) *Shard {
	return New(Config{
		DefaultLease: 10 * ms, MaxLease: 120 * ms, ReattachGrace: ms, RememberFinished: time.Second, MaxFinished: 100,
		MaxWaitersPerKey: 10, Record: true, NextToken: func() (uint64, bool) { firstToken++; return firstToken, true },
	})
}

func discard(s *Shard) {
	s.Changes()
	s.Effects()
}

// Every watch gets one reply, in order, with the holder of that moment. None goes on waiting beyond
// its limit or after the holder has changed, and none ends without a reason.
func TestWatchers(t *testing.T) {
	type pending struct {
		Watch
		until   Time
		changed bool
		mayWait bool
	}
	rapid.Check(t, func(t *rapid.T) {
		s := valueShard(0)
		now, tag := Time(0), uint64(0)
		var waiting []*pending
		key := func() []byte { return []byte(rapid.SampledFrom(allKeys[:2]).Draw(t, "key")) }
		session := func() Session { return Session(rapid.IntRange(1, 3).Draw(t, "session")) }
		holder := func(key []byte) Holder { return append(s.Holders(key, 1), Holder{})[0] }
		after := func(forced bool) {
			discard(s)
			for _, p := range waiting {
				p.changed = p.changed || holder(p.Key).Token != p.Token
			}
			all := s.Sightings()
			for n, v := range all {
				i := slices.IndexFunc(waiting, func(p *pending) bool { return p.Session == v.Session && string(p.Key) == v.Key })
				if i < 0 || waiting[i].Tag != v.Tag {
					t.Fatalf("%+v is no reply to the oldest watch of its session and key", v)
				}
				p := waiting[i]
				waiting = slices.Delete(waiting, i, i+1)
				pushed := slices.ContainsFunc(all[n+1:], func(o Sighting) bool { return o.Session == v.Session && o.Key == v.Key })
				h := holder(p.Key)
				switch {
				case forced:
				case v.Code == protocol.CodeQueueFull:
					if p.mayWait || p.Wait < 0 || p.changed {
						t.Fatalf("%+v was refused", p)
					}
				case v.Token != h.Token || v.Value != h.Value || v.Holders != len(s.Holders(p.Key, 99)) || (v.Kind == Seen) != (h.Token != 0):
					t.Fatalf("%+v, but the holder is %+v", v, h)
				case !p.changed && p.until > now && !pushed:
					t.Fatalf("%+v ended without a reason", p)
				}
			}
		}
		for range 150 {
			switch k := key(); rapid.IntRange(0, 9).Draw(t, "op") {
			case 0, 1:
				tag++
				s.Acquire(now, &Acquire{
					Session: session(), Key: k, Wait: genWait.Draw(t, "wait"), Lease: 100 * ms,
					Share: rapid.SampledFrom([]uint16{0, 3}).Draw(t, "share"), Value: fmt.Sprint(tag),
				}, Refusals{})

			case 2:
				s.Release(now, k, holder(k).Token+uint64(rapid.IntRange(0, 1).Draw(t, "other")))
			case 3:
				s.Finish(now, Keeper{Session: session()}, k, holder(k).Token, 100*ms, "done")
			case 4, 5, 6:
				tag++
				p := &pending{until: Never, mayWait: tag%7 != 0, Watch: Watch{
					Session: session(), Tag: tag, Key: k, Wait: genWait.Draw(t, "wait"),
					Token: rapid.SampledFrom([]uint64{holder(k).Token, holder(k).Token, 0, 1}).Draw(t, "token"),
				}}
				if p.Wait != 0 {
					p.until = now + Time(p.Wait)
				}
				waiting = append(waiting, p)
				s.Watch(now, &p.Watch, unlessWaiting(p.mayWait))
			case 7:
				gone := session()
				waiting = slices.DeleteFunc(waiting, func(p *pending) bool { return p.Session == gone })
				s.Drop(now, gone)
			default:
				for until := now + Time(genLease.Filter(func(d time.Duration) bool { return d < time.Second }).Draw(t, "step")*10); s.Next() <= until; after(false) {
					now = max(now, s.Next())
					s.Advance(now, 1)
				}
				for _, p := range waiting {
					if p.changed || p.until <= now {
						t.Fatalf("%+v still waits", p)
					}
				}
			}
			after(false)
		}
		s.EndSessions(now, Moved, 0)
		if after(true); len(waiting) > 0 || s.Watching() > 0 {
			t.Fatalf("%d watches have no reply", len(waiting))
		}
	})
}

func TestWatchersOfAStandby(t *testing.T) {
	s, key := valueShard(0), []byte("k")
	s.Watch(0, &Watch{Session: 1, Key: key}, Refusals{})
	s.Watch(0, &Watch{Session: 2, Key: key, Wait: ms}, Refusals{})
	s.Follow(0)
	staged := valueShard(0)
	staged.Follow(0)
	staged.Apply(0, &Change{Kind: GrantMade, Key: key, Token: 9, Lease: 100 * ms, Value: "elsewhere"})
	s.Install(staged, 0)
	s.Advance(Time(ms), 10)
	if got, want := s.Sightings(), []Sighting{{Session: 2, Key: "k", Kind: Refused, Code: protocol.CodeNoActive}}; !slices.Equal(got, want) {
		t.Fatalf("a standby replies %+v, want %+v", got, want)
	}
	s.Promote(Time(ms), 0)
	s.Advance(s.Next(), 10)
	if got, want := s.Sightings(), []Sighting{{Session: 1, Key: "k", Kind: Seen, Token: 9, Lease: 99 * ms, Value: "elsewhere", Holders: 1}}; !slices.Equal(got, want) {
		t.Fatalf("after the promotion: %+v, want %+v", got, want)
	}
}

// A record survives a merge, whichever side has it, even if the other side has a longer lease.
func TestRecordsAreMerged(t *testing.T) {
	for _, share := range []uint16{0, 2} {
		for finished := range 2 {
			key, sides := []byte("k"), [2]*Shard{valueShard(0), valueShard(100)}
			sides[1].Follow(0)
			sides[0].Acquire(0, &Acquire{Session: 1, Key: key, Lease: 100 * ms, Share: share, Value: "running"}, Refusals{})
			sides[1].Apply(0, &sides[0].Changes()[0])
			sides[0].Effects()
			sides[1].Promote(0, 0)
			if _, ok := sides[finished].Finish(0, Keeper{Session: 1}, key, 1, 50*ms, "done"); !ok {
				t.Fatal("the grant is not held")
			}
			for _, s := range sides {
				discard(s)
				s.Follow(0)
			}
			rows, _ := sides[1].SnapshotForMerge(sides[1].standbySince, 0, false).Next(0, 100, nil)
			for i := range rows {
				sides[0].Merge(0, &rows[i])
				discard(sides[0])
			}
			sides[0].EndMerge(0)
			if h := sides[0].Holders(key, 2); len(h) != 1 || !h[0].Record || h[0].Value != "done" || h[0].Until < Time(50*ms) {
				t.Errorf("share %d, finished on side %d: the holders are %+v", share, finished, h)
			}
		}
	}
}

// The end of a record is no expired lease, which operators are alerted to.
func TestARecordEndsAsPlanned(t *testing.T) {
	s, key := valueShard(0), []byte("k")
	s.Acquire(0, &Acquire{Session: 1, Key: key}, Refusals{})
	discard(s)
	if lease, _ := s.Finish(Time(ms), Keeper{Session: 1}, key, 1, time.Hour, "done"); lease != 130*ms {
		t.Errorf("the lease is %v, want a twelfth more than the maximum", lease)
	}
	discard(s)
	s.Advance(Time(time.Second), 10)
	if st := s.Stats(); st.Ended[Released] != 1 || st.Ended[Expired] != 0 || st.Hold.Count() != 1 || st.Hold.Sum != float64(ms) {
		t.Errorf("ends: %v; holds: %+v", st.Ended, st.Hold)
	}
}

func TestSizes(t *testing.T) {
	if lease := unsafe.Sizeof(leaseItem{}); lease > 12 {
		t.Errorf("a lease takes %d bytes, want 12 at most", lease)
	}
	if id := unsafe.Sizeof(requestID{}); id > 36 {
		t.Errorf("a request id takes %d bytes, want 36 at most", id)
	}
	if lock, r := unsafe.Sizeof(lockState{}), unsafe.Sizeof(request{}); lock > 64 || r > 144 {
		t.Errorf("a lock takes %d bytes and a request %d, want 64 and 144 at most", lock, r)
	}
}

// Whichever side has the greater token, the node that merges tells of the other grant.
func TestAMergeReportsWhatIsLost(t *testing.T) {
	for _, share := range []uint16{0, 2} {
		for _, ourTokens := range []uint64{0, 200} {
			key := []byte("k")
			ours, theirs := valueShard(ourTokens), valueShard(100)
			var lost []Ending
			ours.OnEnd(func(e *Ending) { lost = append(lost, *e) })
			for s, share := range map[*Shard]uint16{ours: 0, theirs: share} {
				s.Acquire(0, &Acquire{Session: 1, Key: key, Share: share, Owner: NewOwner("a", 0, "c")}, Refusals{})
				discard(s)
				s.Follow(0)
			}
			rows, _ := theirs.SnapshotForMerge(theirs.standbySince, 0, false).Next(0, 100, nil)
			for i := range rows {
				ours.Merge(0, &rows[i])
				discard(ours)
			}
			ours.EndMerge(0)
			if len(lost) != 1 || lost[0].Token != min(ourTokens, 100)+1 || lost[0].How != EndedByMerge || lost[0].Copied || lost[0].Owner.Client != "c" {
				t.Errorf("share %d, tokens from %d: %+v", share, ourTokens, lost)
			}
		}
	}
}

// watch makes a session wait for another holder of k.
func (x *table) watch(session Session, o *Owner) {
	x.Watch(x.at(), &Watch{Session: session, Key: keyK, Token: x.holder().Token, Owner: o}, Refusals{})
}

func TestWatchersAreAnsweredInPortions(t *testing.T) {
	x := newTable(t)
	x.watch(2, nil)
	x.watch(3, nil)
	x.take(Acquire{Session: 1})
	wantEqual(t, "more is due", x.Advance(x.at(), 1), true)
	x.wantReplies("2 seen")
	x.Advance(x.at(), 1)
	x.wantReplies("3 seen")
}

func TestARefusedWatchFollowsTheOlderOnes(t *testing.T) {
	for code, toOlder := range map[protocol.Code]string{protocol.CodeBadRequest: "2 seen", protocol.CodeForbidden: "2 forbidden"} {
		x := newTable(t)
		x.take(Acquire{Session: 1})
		x.watch(2, nil)
		x.RefuseWatch(x.at(), 2, 0, keyK, code)
		x.wantReplies(toOlder, "2 "+code.String())
	}
}

func TestAFrozenShardTellsNoHolder(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.watch(2, nil)
	x.Freeze(true)
	x.RefuseWatch(x.at(), 2, 0, keyK, protocol.CodeBadRequest)
	x.wantReplies("2 no-active", "2 bad-request")
}

func TestWatchersLeaveNothingBehind(t *testing.T) {
	x := newTable(t)
	x.watch(2, nil)
	x.Drop(x.at(), 2)
	nothingLeft(t, x.Shard)

	x.watch(2, nil)
	x.take(Acquire{Session: 1})
	x.EndSessions(x.at(), Moved, 0)
	x.wantReplies("2 moved")
	wantEqual(t, "when Advance is due", x.Next(), Time(30*sec))
}
