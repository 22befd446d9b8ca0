package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/settings/config"
)

// hearNothing fails if an answer comes within the time.
func (c *talk) hearNothing(within time.Duration) {
	c.t.Helper()
	_ = c.nc.SetReadDeadline(time.Now().Add(within))
	if line, err := c.in.ReadString('\n'); err == nil {
		c.t.Fatalf("received %q too early", line)
	}
	_ = c.nc.SetReadDeadline(time.Time{})
}

// Another node may have become active, and granted the key.
func TestWhoWaitsForTheMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, log := activeNode(t, contract.Quorum)
		c := talkTo(t, n)
		for _, request := range []string{"W k", "W k 0 0.5"} {
			n.Table().Committed(log.Pos())
			c.say(request)
			c.hearNothing(time.Second)
			n.Table().Committed(log.Pos())
			c.hear("E W k not-held")
		}
		c.say("W k 0 0")
		n.Table().SetMode(contract.Redirect, "other:5625")
		c.hear("M W k other:5625")
		c.say("W k")
		c.hear("M W k other:5625")
	})
}

func TestWatchersHaveALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := aloneNode(t, Config{Config: with(func(c *config.Config) { c.MaxWatchers = 10 })})
		greedy, other, late := talkTo(t, n), talkTo(t, n), talkTo(t, n)
		for _, key := range "abcdefghij" {
			greedy.say("W " + string(key) + " 0 0")
		}
		greedy.hear("E W j queue-full")
		other.say("W k 0 0")
		late.say("W k 0 0\nW k\nA k 0 30")
		for _, want := range []string{"E W k queue-full", "E W k not-held", "A k 1 30"} {
			late.hear(want)
		}
		other.hear("W k 1 30 1")
		if err := greedy.nc.Close(); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if s := n.Status(); s.Watching != 0 || n.admit.Watching() != 0 {
			t.Errorf("%d watchers are left, and %d counted", s.Watching, n.admit.Watching())
		}
	})
}

func TestARecordIsNoOldGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := aloneNode(t, Config{})
		c := talkTo(t, n)
		c.say("A k 0 30\nF k 1 3600 =two~`words")
		c.hear("A k 1 30")
		c.hear("F k 1 3600")
		time.Sleep(time.Minute)
		if age := *n.Ages().Grant; age != 0 {
			t.Errorf("the oldest grant is %v old", age)
		}
		if k, _ := n.Key([]byte("k"), 0); k.Value != "two words" || !k.Record {
			t.Errorf("the key is %+v", k)
		}
	})
}
