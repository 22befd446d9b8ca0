package locktable

import (
	"bytes"
	"reflect"
	"testing"
)

func stallsOf(x *table) *[]Stall {
	var stalls []Stall
	x.OnStall(func(s *Stall) {
		clone := *s
		clone.Key = bytes.Clone(s.Key)
		stalls = append(stalls, clone)
	})
	return &stalls
}

func TestWhatAStallTells(t *testing.T) {
	for name, notice := range map[string]func(*table){
		"the timer": func(x *table) { x.pass(28 * sec) },
		"a request": func(x *table) { x.late(28 * sec); x.Release(x.at(), keyK, 99) },
	} {
		x := newTable(t)
		stalls := stallsOf(x)
		nonce := MakeNonce([]byte("n1"))
		x.take(Acquire{Session: 1, Owner: ann, Nonce: nonce})
		for session := range Session(2) {
			x.pass(sec)
			x.ask(Acquire{Session: 2 + session})
		}
		notice(x)
		want := []Stall{{Key: keyK, Token: 1, Nonce: nonce, Owner: ann, Session: 1, Waiting: 2, LongestWait: 29 * sec}}
		if !reflect.DeepEqual(*stalls, want) {
			t.Errorf("if %s ends the lease, the stalls are %+v, want %+v", name, *stalls, want)
		}
	}
}

func TestOtherEndingsAreNoStalls(t *testing.T) {
	waiter := Acquire{Session: 2, Nonce: MakeNonce([]byte("n2"))}
	for name, end := range map[string]func(*table){
		"nobody waits": func(x *table) { x.pass(30 * sec) },
		"a release":    func(x *table) { x.ask(waiter); x.Release(x.at(), keyK, 1) },
		"a break":      func(x *table) { x.ask(waiter); x.Break(x.at(), keyK, 1, "bob") },
		"a record": func(x *table) {
			x.ask(waiter)
			x.Finish(x.at(), Keeper{Session: 1}, keyK, 1, sec, "done")
			x.pass(sec)
		},
		"the waiter is gone": func(x *table) {
			x.pass(29*sec + sec/2)
			x.ask(waiter)
			x.Drop(x.at(), 2)
			x.pass(sec / 2)
		},
	} {
		x := newTable(t)
		stalls := stallsOf(x)
		x.take(Acquire{Session: 1})
		end(x)
		x.at()
		if len(x.ended) != 1 || len(*stalls) != 0 {
			t.Errorf("%s: %d endings, and the stalls %+v", name, len(x.ended), *stalls)
		}
	}
}
