package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/cluster"
	"github.com/stile-lock/stile/server/config"
	"github.com/stile-lock/stile/server/internal/versions"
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
		n, log := clusterNode(t)
		n.cfg.Cluster.Quorum = true
		n.setVersion(versions.Values)
		c := talkTo(t, n)
		for _, request := range []string{"W k", "W k 0 0.5"} {
			n.Table().Committed(log.Pos())
			c.say(request)
			c.hearNothing(time.Second)
			n.Table().Committed(log.Pos())
			c.hear("E W k not-held")
		}
		c.say("W k 0 0")
		n.Table().SetMode(cluster.Redirect, "other:5625")
		c.hear("M W k other:5625")
		c.say("W k")
		c.hear("M W k other:5625")
	})
}

const withoutValues = "H 1 a:1 core,cluster,keep,ping,hello,resume,share"

// awaitingVersion returns the active node of a new cluster, and a client whose W is held.
func awaitingVersion(t *testing.T) (*Node, *talk) {
	n, _ := clusterNode(t)
	n.cfg.Advertise = "a:1"
	n.setVersion(versions.Agreed)
	c := talkTo(t, n)
	c.say("H 1 me")
	c.hear(withoutValues + ",value")
	c.say("W k")
	c.hearNothing(500 * time.Millisecond)
	return n, c
}

func TestValuesWaitForTheClusterVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, c := awaitingVersion(t)
		n.setVersion(versions.Values)
		n.Table().Committed(1)
		c.hear("E W k not-held")
	})
}

func TestValuesAreRefusedForNowWhileANodeIsLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, c := awaitingVersion(t)
		n.admit.SetAwaited("node 2 (c:1)", 0)
		const why = " k no-active values and watches are offered once all nodes have run at the same time: start node 2 (c:1)"
		c.hear("E W" + why)
		time.Sleep(time.Minute)
		began := time.Now()
		for request, answer := range map[string]string{
			"H 1 me": withoutValues + ",value", "A k 0 30 =v": "E A" + why, "F k 1 30 =v": "E F" + why, "W k": "E W" + why,
		} {
			c.say(request)
			c.hear(answer)
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("renewals behind these requests would be late by %v", took)
		}
		n.Table().SetMode(cluster.Redirect, "other:5625")
		for request, answer := range map[string]string{"A k 0 30 =v": "M A", "F k 1 30 =v": "M F", "W k": "M W"} {
			c.say(request)
			c.hear(answer + " k other:5625")
		}
	})
}

// `once` works without values, but only if the node says that it has none.
func TestValuesAreUnsupportedWhileANodeIsOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, c := awaitingVersion(t)
		n.admit.SetAwaited("node 2 (c:1)", awaitFor)
		n.setVersion(versions.Agreed)
		c.hear("E W k unknown-op")
		c.say("H 1 me")
		c.hear(withoutValues)
		n.admit.SetAwaited("", awaitFor)
		n.setVersion(versions.Agreed)
		c.say("H 1 me")
		c.hear(withoutValues + ",value")
	})
}

func TestValuesAreUnsupportedBesideAnOlderNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, c := awaitingVersion(t)
		n.admit.Introduce(2, versions.Agreed)
		n.setVersion(versions.Agreed)
		c.hear("E W k unknown-op")
		for request, answer := range map[string]string{
			"H 1 me": withoutValues, "A k 0 30 =v": "E A k bad-request", "F k 1 30 =v": "E F k unknown-op",
		} {
			c.say(request)
			c.hear(answer)
		}
		if held := n.Status().Held; held != 0 {
			t.Errorf("%d keys are held", held)
		}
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
		if age, _ := n.Oldest(); age != 0 {
			t.Errorf("the oldest grant is %v old", age)
		}
		if k, _ := n.Key([]byte("k"), 0); k.Value != "two words" || !k.Record {
			t.Errorf("the key is %+v", k)
		}
	})
}
