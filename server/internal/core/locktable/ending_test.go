package locktable

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"
)

func TestWhatAnEndingTells(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.ask(Acquire{Session: 2, Owner: ann, Value: "v"})
	x.pass(sec)
	x.Release(x.at(), keyK, 1)
	x.pass(5 * sec)
	x.keepAs(ann, 2)
	x.Break(x.at(), keyK, 2, "bob")
	x.wantEnded("1 released", "2 broken by bob")

	want := Ending{
		Key: keyK, Hash: x.hash(keyK), Token: 2, Owner: ann, Value: "v", Waited: sec,
		Since: Time(sec), Renewed: Time(sec), Until: Time(6 * sec), How: Broken, By: []byte("bob"),
	}
	if got := x.ended[1]; !reflect.DeepEqual(got, want) {
		t.Errorf("the active node tells %+v, want %+v", got, want)
	}
	want.Copied = true
	if got := x.endedOnFollower[1]; !reflect.DeepEqual(got, want) {
		t.Errorf("the standby tells %+v, want %+v", got, want)
	}
}

func TestAnExpiredLeaseTellsWhenThisNodeLastRenewedIt(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.pass(10 * sec)
	x.keepAs(nil, 1)
	x.pass(30 * sec)
	x.wantEnded("1 expired")
	wantEqual(t, "the renewal, which may be a second early", x.ended[0].Renewed, Time(9*sec))
	wantEqual(t, "the renewal on the standby", x.endedOnFollower[0].Renewed, 0)
}

func TestEndingsThatANodeReadsFromItsLog(t *testing.T) {
	for name, tt := range map[string]struct {
		change Change
		want   []string
	}{
		"of another node":  {Change{Ago: 3 * sec}, []string{"until 7s, copied: true"}},
		"its own":          {Change{Own: true}, []string{"until 10s, copied: false"}},
		"before its grant": {Change{Ago: time.Hour}, []string{"until 0s, copied: true"}},
		"told before":      {Change{Reported: true}, nil},
	} {
		var got []string
		s := New(roomy())
		s.OnEnd(func(e *Ending) {
			got = append(got, fmt.Sprintf("until %v, copied: %v", time.Duration(e.Until), e.Copied))
		})
		s.Follow(0)
		s.Apply(0, &Change{Kind: GrantMade, Key: keyK, Token: 1, Lease: time.Minute})
		tt.change.Kind = GrantEnded
		tt.change.Key, tt.change.Token = keyK, 1
		s.Apply(Time(10*sec), &tt.change)
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: the endings are %q, want %q", name, got, tt.want)
		}
	}
}

func TestOnlyTheEndingsOfAMergeAreAStandbysOwn(t *testing.T) {
	for name, step := range map[string]func(s *Shard){
		"Merge":    func(s *Shard) { s.Merge(0, &Change{Kind: TokenSeen}) },
		"EndMerge": func(s *Shard) { s.EndMerge(0) },
	} {
		x := newTable(t)
		x.take(Acquire{Session: 1})
		step(x.follower)
		x.follower.Changes()
		x.Release(x.at(), keyK, 1)
		x.wantEnded("1 released")
		wantEqual(t, "an ending after "+name+" is copied", x.endedOnFollower[0].Copied, true)
	}
}
