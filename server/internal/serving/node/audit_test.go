package node

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/audit"
)

// auditedNode returns a node with an audit log, and a function that returns the lines so far.
func auditedNode(t *testing.T, c *Cluster) (*Node, func() []string) {
	return auditedNodeWith(t, Config{Cluster: c})
}

func auditedNodeWith(t *testing.T, cfg Config) (*Node, func() []string) {
	path := filepath.Join(t.TempDir(), "audit")
	log, err := audit.Open(path, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close(time.Second) })
	cfg.Audit = log
	return aloneNode(t, cfg), func() (all []string) {
		synctest.Wait()
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			var l audit.Line
			if err := json.Unmarshal([]byte(line), &l); err != nil {
				t.Fatal(err)
			}
			all = append(all, summary(l))
		}
		slices.Sort(all)
		return all
	}
}

func summary(l audit.Line) string {
	text := fmt.Sprint(l.Event, " ", l.Key, " ", l.Client, " ", l.Ended, l.Code)
	if l.Uncertain {
		text += " uncertain"
	}
	return strings.Join(strings.Fields(text), " ")
}

func activeCluster(quorum bool) *Cluster {
	c := &Cluster{HoldFor: time.Second, Kick: func() {}, Clock: func() time.Duration { return 0 }, PauseLimit: time.Hour}
	if quorum {
		c.Durability = contract.Quorum
	}
	return c
}

func expectLines(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s has %q, want %q", what, got, want)
	}
}

func historyOf(n *Node) (all []string) {
	lines, _ := n.Past(func([]byte) bool { return true }, 100)
	for _, l := range lines {
		all = append(all, summary(l))
	}
	return all
}

func TestOnlyCommittedEventsAreRecorded(t *testing.T) {
	for _, commits := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n, audited := auditedNode(t, activeCluster(true))
			log := replication.NewLog(replication.Epoch{N: 1}, replication.Position{}, 0)
			n.Table().Committed(0)
			n.Table().SetLog(log)
			n.Table().SetMode(contract.Serve, "")
			c := talkTo(t, n)
			c.say("A k 0 30\nR k 1\nK k 1 30\nR k one")
			expectLines(t, "before the commit, the audit log", audited(), "refusal k bad-request")
			expectLines(t, "before the commit, the history", historyOf(n))
			if commits {
				n.Table().Committed(log.Pos())
				expectLines(t, "the audit log", audited(), "grant k released", "refusal k bad-request", "refusal k not-held")
				expectLines(t, "the history", historyOf(n), "grant k released")
			} else {
				n.Table().SetLog(nil)
				n.Table().Reset()
				n.Table().Committed(math.MaxUint64)
				expectLines(t, "after a step-down, the audit log", audited(), "refusal k bad-request")
				expectLines(t, "after a step-down, the history", historyOf(n))
			}
			_ = c.nc.Close()
		})
	}
}

func TestEventsAreMarkedWhileTwoNodesMayBeActive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, audited := auditedNode(t, activeCluster(false))
		n.Table().SetMode(contract.Serve, "")
		c := talkTo(t, n)
		for i, key := range []string{"a", "b"} {
			n.history.NoteSplit(n.now(), key == "b")
			c.say("A " + key + " 0 30")
			c.hear(fmt.Sprintf("A %s %d 30", key, i+1))
			release := fmt.Sprintf("R %s %d", key, i+1)
			c.say(release + "\n" + release)
			c.hear(release)
			c.hear("E R " + key + " not-held")
		}
		expectLines(t, "the audit log", audited(), "grant a released", "grant b released uncertain", "refusal a not-held", "refusal b not-held uncertain")
		expectLines(t, "the history", historyOf(n), "grant b released uncertain", "grant a released")
	})
}

// The other side of a split may have ended a grant that this side lets expire much later.
func TestALeaseFromBeforeASplitEndsUncertainly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, audited := auditedNode(t, activeCluster(false))
		n.Table().SetMode(contract.Serve, "")
		c := talkTo(t, n)
		c.want("A stale 0 30", "A stale 1")
		c.want("A renewed 0 30", "A renewed 2")
		for _, split := range []bool{true, false} {
			time.Sleep(time.Second)
			n.history.NoteSplit(n.now(), split)
		}
		c.want("A fresh 0 30", "A fresh 3")
		time.Sleep(2 * time.Second)
		c.want("K renewed 2 30", "K renewed 2")
		time.Sleep(time.Minute)
		expectLines(t, "the audit log", audited(), "grant fresh expired", "grant renewed expired", "grant stale expired uncertain")
	})
}

func TestLocksThatAreHeldAtTheStopAreAudited(t *testing.T) {
	for name, tt := range map[string]struct {
		before func(n *Node)
		want   []string
	}{
		"the only active node": {func(*Node) {}, []string{"grant job ann done", "held door ann", "held pool ann", "held pool ann"}},
		"after a handoff":      {func(n *Node) { n.Table().SetMode(contract.Redirect, "other:1") }, []string{"grant job ann done"}},
		"a standby that knows no active node": {func(n *Node) {
			for i := range shardCount {
				n.Table().With(i, func(s *locktable.Shard) { s.Follow(n.now()) })
			}
		}, []string{"grant job ann done", "held door ann uncertain", "held pool ann uncertain", "held pool ann uncertain"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, audited := auditedNode(t, activeCluster(false))
			n.Table().SetMode(contract.Serve, "")
			c := talkTo(t, n)
			for _, step := range [][2]string{
				{"H 1 ann", "H 1"}, {"A door 0 30", "A door 1"}, {"A pool 0 30 /2", "A pool 2"}, {"A pool 0 30 /2", "A pool 3"},
				{"A job 0 30", "A job 4"}, {"F job 4 30 =done", "F job 4"},
			} {
				c.want(step[0], step[1])
			}
			tt.before(n)
			if err := n.Shutdown(context.Background()); err != nil {
				t.Fatal(err)
			}
			expectLines(t, name+": the audit log", audited(), tt.want...)
		})
	}
}

// One connection carries the requests of several callers over HTTP, and a grant outlives its connection.
func TestTheNameBelongsToTheGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := aloneNode(t, Config{})
		c := talkTo(t, n)
		c.want("H 1 ann", "H 1")
		c.want("A k 0 30", "A k 1")
		c.want("H 1 bob", "H 1")
		c.say("A k 0 30")
		c.want("H 1 eve", "H 1")
		k, _ := n.Key([]byte("k"), 1)
		if k.Holder.Name != "ann" || k.Waiters[0].Name != "bob" {
			t.Errorf("%q holds the key, and %q waits", k.Holder.Name, k.Waiters[0].Name)
		}
		b, err := n.Break(t.Context(), []byte("k"), 1, "")
		if err != nil || b.Holder.Name != "ann" {
			t.Errorf("the lock of %q is broken: %v", b.Holder.Name, err)
		}
		c.hear("A k 2 30")
		n.Table().With(n.shardOf(locktable.HashKey([]byte("k"))), func(s *locktable.Shard) { s.Follow(n.now()) })
		if k, _ = n.Key([]byte("k"), 0); k.Holder.Name != "bob" {
			t.Errorf("a standby says that %q holds the key", k.Holder.Name)
		}
	})
}

func TestTheAuditLogWorksWithoutTheHistory(t *testing.T) {
	for _, quorum := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n, audited := auditedNodeWith(t, Config{Config: with(func(c *config.Config) { c.History = "off" }), Cluster: activeCluster(quorum)})
			log := replication.NewLog(replication.Epoch{N: 1}, replication.Position{}, 0)
			n.Table().SetLog(log)
			n.Table().SetMode(contract.Serve, "")
			c := talkTo(t, n)
			c.want("A k 0 30", "A k 1")
			c.want("R k 1", "R k 1")
			expectLines(t, "the audit log", audited(), "grant k released")
			expectLines(t, "the history", historyOf(n))
		})
	}
}
