package transport

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/versions"
)

// linked returns nodes with the ids 0, 1, … that have all dialed each other. Half of them can shut a node out.
func linked(t *testing.T, count int, change ...func(*Config)) []*node {
	t.Helper()
	nodes := make([]*node, count)
	for id := range uint8(count) {
		inCluster := func(c *Config) {
			c.Listed, c.Needed, c.MaxVersion = []uint8{0, 1, 2, 3}[:count], (count+1)/2, versions.Newest
		}
		nodes[id] = start(t, id, append([]func(*Config){inCluster}, change...)...)
		n := nodes[id]
		n.recheckAfter, n.recheckAgain, n.shutOutAfter = time.Millisecond, 10*time.Millisecond, time.Hour
	}
	for _, a := range nodes {
		for _, b := range nodes {
			if a != b {
				a.book.set(b.cfg.Self, b.addr)
				a.Dial(b.cfg.Self)
				next(t, a.outs, OutUp)
				next(t, b.ins, InUp)
			}
		}
	}
	return nodes
}

func (n *node) setSecrets(all ...string) {
	var set [][]byte
	for _, secret := range all {
		set = append(set, []byte(secret))
	}
	n.cfg.Secret.Replace(set)
}

// await skips the events of other kinds.
func await(t *testing.T, events <-chan Event, kind EventKind) Event {
	t.Helper()
	limit := time.After(patience)
	for {
		select {
		case e := <-events:
			if e.Kind == kind {
				return e
			}
		case <-limit:
			t.Fatalf("no event %q", kind)
		}
	}
}

// recheck reloads, and waits until that many peers have proved a secret.
func (n *node) recheck(t *testing.T, peers int) {
	t.Helper()
	n.Recheck()
	for peers > 0 {
		if await(t, n.ins, Rechecked).Err == nil {
			peers--
		}
	}
}

// wait has the node look at its connections now, and again when the time is over for those without a secret.
func (n *node) wait() []Event {
	n.shutOutPeers(time.Now())
	return n.shutOutPeers(time.Now().Add(n.shutOutAfter))
}

func (n *node) wantShutOut(t *testing.T, want bool) {
	t.Helper()
	_, got := n.ShutOutBy()
	if got != want {
		t.Fatalf("node %d is shut out: %t, want %t", n.cfg.Self, got, want)
	}
}

func TestOneCommonSecretMakesALink(t *testing.T) {
	t.Parallel()
	a, b := pair(t)
	a.setSecrets("new", "secret")
	a.Dial(2)
	next(t, a.outs, OutUp)
	b.Dial(1)
	next(t, b.outs, OutUp)
}

func TestLinksOutliveTheirSecretIfThePeerHasTheNewOne(t *testing.T) {
	t.Parallel()
	nodes := linked(t, 3)
	for _, n := range nodes {
		n.setSecrets("new")
	}
	nodes[0].recheck(t, 2)
	if events := nodes[0].wait(); len(events) > 0 {
		t.Errorf("got %+v", events)
	}
	time.Sleep(short)
	nothing(t, nodes[0].outs)
}

func TestNodesWithARemovedSecretAreShutOutUntilTheyHaveTheNewOne(t *testing.T) {
	t.Parallel()
	nodes := linked(t, 4)
	nodes[0].setSecrets("new")
	nodes[1].setSecrets("new")
	nodes[0].recheck(t, 1)
	if events := nodes[0].shutOutPeers(time.Now().Add(time.Hour - time.Minute)); len(events) > 0 {
		t.Fatalf("before the time is over: %+v", events)
	}
	nodes[0].wait()
	for _, n := range nodes[2:] {
		await(t, n.ins, ShutOut)
		for range 3 {
			next(t, n.outs, OutLost)
		}
	}

	nodes[2].Dial(3)
	if e := next(t, nodes[2].outs, DialFailed); !e.Incompatible || !errors.Is(e.Err, errShutOut) {
		t.Errorf("a dial of the other node that is shut out: %+v", e)
	}
	nodes[2].Dial(0)
	next(t, nodes[2].outs, DialFailed)
	nodes[2].wantShutOut(t, true)

	nodes[2].setSecrets("new")
	nodes[2].Dial(1)
	next(t, nodes[2].outs, OutUp)
	nodes[2].wantShutOut(t, false)

	nodes[0].setSecrets("new", "secret") // the removal was a mistake
	nodes[3].Dial(0)
	next(t, nodes[3].outs, OutUp)
	nodes[3].wantShutOut(t, false)
}

func TestNoNoticeIsSent(t *testing.T) {
	t.Parallel()
	for why, test := range map[string]struct{ changed, speaks int }{
		"the count is 1":                   {1, versions.Newest},
		"does not speak cluster version 5": {2, versions.ShutOut - 1},
	} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			nodes := linked(t, 3, func(c *Config) { c.MaxVersion = test.speaks })
			for _, n := range nodes[:test.changed] {
				n.setSecrets("new")
			}
			nodes[0].recheck(t, test.changed-1)
			events := nodes[0].wait()
			if len(events) == 0 || events[0].Err == nil || !strings.Contains(events[0].Err.Error(), why) {
				t.Errorf("got %+v", events)
			}
			time.Sleep(short)
			nothing(t, nodes[0].outs)
			nodes[2].wantShutOut(t, false)
		})
	}
}

// A peer that ignores the notice is cut off all the same. Here it does so because the two notices have crossed.
func TestOfTwoNodesThatShutEachOtherOutTheFirstGoesOn(t *testing.T) {
	t.Parallel()
	nodes := linked(t, 2)
	nodes[0].mu.Lock()
	nodes[0].up[1].Load().toldAt = time.Now()
	nodes[0].mu.Unlock()
	nodes[1].setSecrets("new")
	nodes[1].wait()
	time.Sleep(short)
	nodes[0].wantShutOut(t, false)
	nothing(t, nodes[1].outs)

	nodes[1].shutOutPeers(time.Now().Add(2 * time.Hour))
	if e := next(t, nodes[1].outs, OutLost); !errors.Is(e.Err, errSecretRemoved) {
		t.Errorf("the connection has ended with %v", e.Err)
	}
	nodes[1].shutOutPeers(time.Now().Add(2 * time.Hour))
	await(t, nodes[1].ins, InLost)
}

func TestTheMeshWatchesItsSecretsAfterAReload(t *testing.T) {
	t.Parallel()
	nodes := linked(t, 2)
	nodes[0].shutOutAfter = time.Millisecond
	nodes[0].setSecrets("new")
	nodes[0].Recheck()
	await(t, nodes[1].ins, ShutOut)
}
