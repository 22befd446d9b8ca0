package admit

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/contract"
)

func TestAReloadWaitsForTheEndOfAHandoff(t *testing.T) {
	g := newRig(t, "")
	g.ask(1, "A k 0 30")
	g.ask(2, "A k 0 30")
	g.setMode(contract.Freeze)
	g.setAccounts("keys: other")
	during := fmt.Sprint(g.answers)
	g.setMode(contract.Serve)
	if during != "[]" || len(g.answers) != 1 || !strings.HasPrefix(g.answers[0], "forbidden") {
		t.Errorf("the answers are %s during the handoff, and %q after it", during, g.answers)
	}
}

func TestAReloadWaitsThroughARepeatedFreeze(t *testing.T) {
	g := newRig(t, "")
	g.want(1, "A k 0 30", "granted")
	g.want(2, "A k 0 30", "")
	g.setMode(contract.Freeze)
	g.setAccounts("keys: other")
	g.setMode(contract.Freeze)
	g.wantQueue("k", 2)
}

func TestAReloadEndsOnlyTheWaitsThatItForbids(t *testing.T) {
	g := newRig(t, "")
	g.want(1, "A k1 0 30", "granted")
	g.want(1, "A k2 0 30", "granted")
	g.want(2, "A k1 0 30", "")
	g.want(2, "A k2 0 30", "")
	g.want(2, "W k2 2 0", "")
	g.wantFor(g.withoutAccount(3, "A k2 0 30"), "")
	g.wantFor(g.withoutOwner(4, "A k2 0 30"), "")

	g.setAccounts("keys: k1, watch: k2")
	g.wantAnswers("the reload", "forbidden")
	g.wantQueue("k1", 2)
	g.wantQueue("k2", 3, 4)
	g.wantLeft("k2", 30)
}

func TestAClientWithoutAnAccountHasNoLimitsOfOne(t *testing.T) {
	g := newRig(t, ", max-held: 1, max-waiting: 1, max-lease: 1m")
	g.node.MaxBehind = 1
	g.want(1, "A k 0 30", "granted")
	g.wantFor(g.withoutAccount(2, "A other 0 600"), "granted")
	g.wantLeft("other", 600)
	for range 5 {
		g.wantFor(g.withoutAccount(2, "A k 0 30"), "")
	}
	g.wantQueue("k", 2, 2, 2, 2, 2)
}

func TestWhoLearnsWhoIsInTheWay(t *testing.T) {
	g := newRig(t, "")
	g.want(1, "A k 0 30", "granted")
	a := g.node.Accounts.Named("a")
	wantTold := func(who string, account *accounts.Account, want bool) {
		t.Helper()
		token, holding := g.InTheWay(account, []byte("k"))
		if (token == 1) != want || (holding.By == "client") != want {
			t.Errorf("%s gets the token %d and %+v", who, token, holding)
		}
	}
	wantTold("an account that may lock the key", a, true)
	g.setAccounts("keys: other, watch: k")
	wantTold("an account that may watch the key", a, true)
	g.setAccounts("keys: other")
	wantTold("an account without a right", a, false)
	wantTold("a client without an account", nil, true)
	g.setMode(contract.Hold)
	wantTold("the client of a node that does not serve", nil, false)
}

func TestOwnersFromOtherNodesGetTheNumbersOfThisOne(t *testing.T) {
	n := newRig(t, "").node
	for label, want := range map[string]int{"a client": 1, "only-elsewhere client": 2, " client": 0} {
		o := n.OwnerOf([]byte(label))
		if o.Number != want || o.Account+" "+o.Client != label {
			t.Errorf("the owner of %q is %+v, want the number %d", label, o, want)
		}
	}
}
