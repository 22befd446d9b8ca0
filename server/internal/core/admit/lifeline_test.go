package admit

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

const tie = "exit-0123456789abcdef"

func (g *rig) exit(account string) Exit {
	e := Exit{Tie: locktable.Tie([]byte(tie)), At: g.now, Delay: 2 * time.Second}
	if account != "" {
		e.Account = g.node.Accounts.Named(account)
	}
	g.node.NoteExit(e)
	g.Exit(g.now, e)
	g.deliver()
	return e
}

func TestAnExitEndsDeferredAcquires(t *testing.T) {
	g := newRig(t, ", max-waiting: 1")
	g.want(1, "A k 0 30", "granted")
	g.want(2, "A k 0 30 "+tie+"1", "")
	g.want(2, "A k 0 30 "+tie+"2", "")
	g.want(2, "A k 0 30 untied", "")
	g.exit("b")
	g.wantAnswers("the exit of another account", "")
	g.exit("a")
	g.wantAnswers("the exit", "timed timed")
	g.want(1, "R k 1", "granted granted")
	g.wantNothingDeferred()
}

func TestWhatAnExitEnds(t *testing.T) {
	g := newRig(t, "")
	for _, line := range []string{
		"A k-tied 0 30 " + tie, "A k-record 0 30 " + tie + "2", "A k-untied 0 30 " + tie + "33", "A k-adopted 0 30 " + tie + "4",
		"A k-short 0 1 " + tie + "5", "A k-other 0 30 exit-0123456789abcdeF6", "A k-shared 0 30 n7 /0",
		"K k-tied 1 30", "F k-record 2 30 =done", "U k-untied 3", "U k-shared 7",
	} {
		g.want(1, line, "granted")
	}
	g.want(1, "U k-tied 9", "not-held")
	adoption := g.request(2, "K k-adopted 4 30")
	adoption.Owner = locktable.NewOwner("a", adoption.Owner.Number, "another")
	g.Change(g.now, adoption)
	g.want(1, "A k-shared 0 30 "+tie+"8", "")
	g.want(1, "A k-shared 0 30 "+tie+"9 /0", "")
	g.want(2, "A k-shared 0 30 /0", "")

	g.exit("b")
	g.exit("")
	g.wantAnswers("the exits of other accounts", "")
	g.wantLeft("k-tied", 30)

	e := g.exit("a")
	g.wantAnswers("the exit", "timed timed granted")
	for key, left := range map[string]time.Duration{"k-tied": 2, "k-short": 1, "k-record": 30, "k-untied": 30, "k-adopted": 30, "k-other": 30} {
		g.wantLeft(key, left)
	}

	g.want(3, "K k-tied 1 30", "granted") // by a successor of the same name
	g.Exit(g.now, e)
	g.wantLeft("k-tied", 30)
}

func TestAnExitNeedsTheRightToTheKey(t *testing.T) {
	g := newRig(t, "")
	g.want(1, "A k 0 30 "+tie, "granted")
	g.setAccounts("keys: other, watch: k")
	g.exit("a")
	g.wantLeft("k", 30)
	g.want(1, "U k 1", "forbidden")
}

func TestAnExitWaitsForTheEndOfAHandoff(t *testing.T) {
	g := newRig(t, "")
	g.want(1, "A k 0 30 "+tie, "granted")
	g.setMode(contract.Freeze)
	g.exit("a")
	g.pass(time.Second)
	g.wantLeft("k", 29)
	g.setMode(contract.Serve)
	g.wantLeft("k", 1)
}

func TestAnotherPortSettlesATie(t *testing.T) {
	n := newRig(t, "").node
	var proxied, other locktable.Tie
	copy(proxied[:], tie)
	if n.MayBeDirect(proxied, false) {
		t.Error("another port is accepted")
	}
	for i := range uint32(10 * indirectTies) {
		binary.BigEndian.PutUint32(other[:], i)
		if !n.MayBeDirect(other, true) {
			t.Fatal("a tie is refused for the port of another tie")
		}
		n.MayBeDirect(other, false)
		triesAgain := i%(indirectTies/2) == 0
		if triesAgain && n.MayBeDirect(proxied, true) {
			t.Fatalf("a match by chance is accepted after %d other ties", i)
		}
	}
	remembered := len(n.indirect.newer) + len(n.indirect.older)
	if remembered > 2*indirectTies {
		t.Errorf("%d ties are remembered", remembered)
	}
}

func TestAnExitEndsOnlyTheLocksOfItsAccount(t *testing.T) {
	for account, shortened := range map[string][]string{"a": {"k-a"}, "": {"k-no-account", "k-no-hello"}} {
		g := newRig(t, "")
		g.want(1, "A k-a 0 30 "+tie, "granted")
		g.wantFor(g.withoutAccount(2, "A k-no-account 0 30 "+tie), "granted")
		g.wantFor(g.withoutOwner(3, "A k-no-hello 0 30 "+tie), "granted")
		ofB := g.withoutAccount(4, "A k-b 0 30 "+tie) // a key that both accounts may lock
		ofB.Owner = g.node.OwnerOf([]byte("b client"))
		g.wantFor(ofB, "granted")

		g.exit(account)
		for _, key := range []string{"k-a", "k-b", "k-no-account", "k-no-hello"} {
			if slices.Contains(shortened, key) {
				g.wantLeft(key, 2)
			} else {
				g.wantLeft(key, 30)
			}
		}
	}
}

func TestAnExitIsRememberedForTenSeconds(t *testing.T) {
	for after, left := range map[time.Duration]time.Duration{9 * time.Second: 0, 10 * time.Second: 20} {
		g := newRig(t, "")
		g.pass(time.Hour)
		g.want(1, "A k 0 30 "+tie, "granted")
		g.setMode(contract.Freeze)
		g.exit("a")
		g.pass(after)
		g.setMode(contract.Serve)
		g.wantLeft("k", left)
	}
}

func TestEachRememberedExitIsApplied(t *testing.T) {
	const otherTie = "exit-fedcba9876543210"
	g := newRig(t, "")
	g.want(1, "A k 0 30", "granted")
	g.want(2, "A k 0 30 "+tie, "")
	g.want(3, "A k 0 30 "+otherTie, "")
	g.setMode(contract.Freeze)
	e := g.exit("a")
	e.Tie = locktable.Tie([]byte(otherTie))
	g.node.NoteExit(e)
	g.setMode(contract.Serve)
	g.wantAnswers("the handoff", "timed timed")
	g.exit("a") // the node goes on taking exits
}
