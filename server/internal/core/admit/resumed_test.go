package admit

import (
	"bytes"
	"encoding/json"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// as sends a request under another name than that of the rig's connections.
func (g *rig) as(client, line string) {
	r := g.request(2, line)
	r.Owner = locktable.NewOwner("a", r.Owner.Number, client)
	if line[0] == 'A' {
		g.Acquire(g.now, r)
	} else {
		g.Change(g.now, r)
	}
	g.deliver()
}

func TestAResumedLockEndsWithItsClaim(t *testing.T) {
	const claim = "worker: A k#resumed-1 0 30 " + tie
	const keep = "worker: K k 1 30"
	for name, c := range map[string]struct {
		steps []string
		left  time.Duration
	}{
		"resumed":                     {[]string{claim, keep}, 2},
		"after a detach":              {[]string{"first: U k 1", claim, keep}, 2},
		"under the first name":        {[]string{"first: U k 1", "first: A k#resumed-1 0 30 " + tie, "first: K k 1 30"}, 2},
		"with a shorter lease":        {[]string{claim, "worker: K k 1 1"}, 1},
		"a late untie of the first":   {[]string{claim, keep, "first: U k 1"}, 2},
		"not yet renewed":             {[]string{claim}, 30},
		"detached again":              {[]string{claim, keep, "worker: U k 1"}, 30},
		"renewed by another":          {[]string{claim, keep, "script: K k 1 30"}, 30},
		"a record":                    {[]string{claim, keep, "worker: F k 1 30 =done"}, 30},
		"the claim is a record":       {[]string{claim, keep, "worker: F k#resumed-1 2 30 =released"}, 30},
		"the claim is untied":         {[]string{claim, keep, "worker: U k#resumed-1 2"}, 30},
		"the claim is released":       {[]string{claim, keep, "worker: R k#resumed-1 2"}, 30},
		"the claim of another token":  {[]string{"worker: A k#resumed-9 0 30 " + tie, keep}, 30},
		"only waiting for the claim":  {[]string{"worker: A k#resumed-1 0 30", keep, claim}, 30},
		"the claim has just run out":  {[]string{"worker: A k#resumed-1 0 1 " + tie, keep, "a second passes"}, 29},
		"without a right to the lock": {[]string{claim, keep, "the right goes"}, 30},
		"during a handoff":            {[]string{claim, keep, "a handoff begins"}, 30},
	} {
		t.Run(name, func(t *testing.T) {
			g := newRig(t, "")
			g.as("first", "A k 0 30")
			for _, step := range c.steps {
				switch client, line, _ := strings.Cut(step, ": "); step {
				case "a second passes":
					g.now += locktable.Time(time.Second)
				case "the right goes":
					g.setAccounts("keys: k#resumed-1")
				case "a handoff begins":
					g.setMode(contract.Freeze)
				default:
					g.as(client, line)
				}
			}
			e := Exit{Tie: locktable.Tie([]byte(tie)), At: g.now, Delay: 2 * time.Second, Account: g.node.Accounts.Named("a")}
			for _, claim := range g.ClaimsOf(e) {
				g.ExitResumed(g.now, e, claim, g.Shard)
			}
			g.wantLeft("k", c.left)
		})
	}
}

func TestAResumedLockHasTheNameOfItsClaim(t *testing.T) {
	g := newRig(t, "")
	wantName := func(want string) {
		t.Helper()
		_, holding := g.Table.InTheWay([]byte("k"))
		listed, _, _ := g.Table.Look([]byte("k"), 0)
		if holding.By != want || listed.Owner.Client != want {
			t.Errorf("waiters are told of %s, and operators of %s; want %s", holding.By, listed.Owner.Client, want)
		}
	}
	g.as("first", "A k 0 30")
	g.as("script", "K k 1 30")
	g.Table.NoteClaim(1, "worker")
	wantName("first")
	g.as("worker", "K k 1 30")
	g.Table.NoteClaim(1, "worker")
	g.as("worker", "K k 1 30")
	wantName("worker")
	g.as("first", "K k 1 30")
	wantName("first")
}

func TestClaimKeyVectors(t *testing.T) {
	text, err := os.ReadFile("../../../../protocol/testdata/vectors/claims.json")
	if err != nil {
		t.Fatal(err)
	}
	var vectors []struct {
		Key, Claim string
		Token      json.Number
	}
	err = json.Unmarshal(text, &vectors)
	if err != nil || len(vectors) == 0 {
		t.Fatal(len(vectors), err)
	}
	for _, v := range vectors {
		token, err := strconv.ParseUint(v.Token.String(), 10, 64)
		if got := string(ClaimKey([]byte(v.Key), token)); got != v.Claim || err != nil {
			t.Errorf("the claim is %q, %v; want %q", got, err, v.Claim)
		}
	}
}

func FuzzParseClaim(f *testing.F) {
	for _, key := range []string{"k#resumed-1", "k#resumed-1#resumed-2", "#resumed-1", "k#resumed-", "k#resumed-01", "k#resumed-+1", "k"} {
		f.Add([]byte(key))
	}
	f.Fuzz(func(t *testing.T, claim []byte) {
		key, token := parseClaim(claim)
		if token != 0 && len(key) <= maxKeyInClaim && string(ClaimKey(key, token)) != string(claim) {
			t.Errorf("%q is taken for the claim of %q with the token %d", claim, key, token)
		}
	})
}

func TestAResumedLockAndItsClaimInTwoShards(t *testing.T) {
	for name, tt := range map[string]struct {
		event func(ofLock, ofClaim *rig)
		left  time.Duration
	}{
		"nothing is in the way":          {func(_, _ *rig) {}, 2},
		"the lock's shard is frozen":     {func(ofLock, _ *rig) { ofLock.setMode(contract.Freeze) }, 30},
		"the claim's shard is frozen":    {func(_, ofClaim *rig) { ofClaim.setMode(contract.Freeze) }, 30},
		"the account has lost its right": {func(_, ofClaim *rig) { ofClaim.setAccounts("keys: other") }, 30},
	} {
		t.Run(name, func(t *testing.T) {
			ofLock, ofClaim := newRig(t, ""), newRig(t, "")
			ofLock.as("first", "A k 0 30")
			ofClaim.as("worker", "A k#resumed-1 0 30 "+tie)
			ofLock.as("worker", "K k 1 30")
			tt.event(ofLock, ofClaim)
			e := Exit{Tie: locktable.Tie([]byte(tie)), Delay: 2 * time.Second, Account: ofClaim.node.Accounts.Named("a")}
			for _, claim := range ofClaim.ClaimsOf(e) {
				ofLock.ExitResumed(0, e, claim, ofClaim.Shard)
			}
			ofLock.wantLeft("k", tt.left)
		})
	}
}

func TestTheClaimOfALongKeyThatIsNoText(t *testing.T) {
	key := bytes.Repeat([]byte{0x80}, protocol.MaxKey)
	if got := string(ClaimKey(key, 7)); got != "#resumed-7" {
		t.Errorf("the claim is %q", got)
	}
}
