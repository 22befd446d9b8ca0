package cluster

import (
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/internal/core/replication"
)

// Two active nodes that can't merge still hear of each other's epochs through other nodes, and outbid each other. So
// after overtakeBurst epochs, a node takes one in each overtakeEvery. The two then go no faster than the clock.
const (
	overtakeBurst = 8
	overtakeEvery = 2 * time.Second
)

// tokens has the epochs that an active node grants with (priority-failover.md 4).
type tokens struct {
	epoch     replication.Epoch
	ahead     replication.Epoch // to use next, zero if none is taken yet
	wantNext  bool              // the present one runs out
	overtaken bool              // another node knows a higher one
}

// top is the highest epoch that is used, or taken to be used next.
func (t *tokens) top() replication.Epoch {
	if t.epoch.Less(t.ahead) {
		return t.ahead
	}
	return t.epoch
}

// compare takes an epoch that another node knows.
func (t *tokens) compare(e replication.Epoch) {
	if t.epoch.Less(e) && e != t.ahead {
		t.overtaken = true
	}
}

// useEpoch lets the node grant with a further epoch that it has taken.
func (t *term) useEpoch(why purpose, e replication.Epoch, start uint32, err error) {
	own := &t.tokens
	switch {
	case err != nil && why == toReserve:
		t.giver.notBefore = 0 // another node must take over soon
		return
	case err != nil || e.N == 0:
		return
	case why == toReserve:
		if own.ahead.N != 0 {
			own.epoch = own.ahead // its tokens run out now
		}
		own.ahead, own.wantNext = e, false
	case e.Less(t.epochs.known):
		own.overtaken = true // a higher one has turned up since
		return
	default:
		own.epoch, own.ahead, own.overtaken = e, replication.Epoch{}, false
	}
	t.epochs.know(e)
	t.do().UseEpoch(e, start, why == toReserve)
	t.log(slog.LevelInfo, "stored a new epoch for fencing tokens", slog.Uint64("epoch", uint64(e.N)), slog.String("reason", map[purpose]string{
		toOvertake: "another node knows a higher epoch",
		toReserve:  "the next epoch is always reserved in advance",
		toRenew:    "a node has joined without an epoch file, which is normal at its first start",
	}[why]))
}

// updateEpoch takes a new epoch when this node does not use the highest known
// one, and when its tokens run out.
func (t *term) updateEpoch() {
	if t.unconfirmed {
		return
	}
	switch {
	case t.tokens.overtaken:
		// Of two active nodes the one of lower priority is about to step down.
		// Until then they would take ever higher epochs in turn.
		if !t.split.higher && !t.activeComing() && t.mayOvertake() {
			t.epochs.take(toOvertake)
		}
	case t.tokens.wantNext:
		t.epochs.take(toReserve)
	default:
		t.renew()
	}
}

// mayOvertake reports whether this node may take a further epoch because another node knows a higher one. A complete
// merge never waits, because it ends the contest.
func (t *term) mayOvertake() bool {
	merged := t.split.merging != nil && t.split.merging.done
	return merged || t.epochs.overtakenUntil-t.now < overtakeBurst*overtakeEvery
}

// outbiddingProblems reports that mayOvertake holds this node back, so that its clients wait.
func (t *term) outbiddingProblems() []string {
	atLimit := t.epochs.overtakenUntil-t.now >= (overtakeBurst-1)*overtakeEvery
	if !atLimit {
		return nil
	}
	return []string{"another node is active too, and the two can't merge their locks: " +
		"stop any node that you have removed from --peers, and check the network between the nodes"}
}

// renewAfter lets the second pass in which the peer has started. An epoch that it
// used before is not above that second.
const renewAfter = time.Second + 10*time.Millisecond

// renew takes an epoch from the clock when a peer has started without an epoch
// file: it may have used one that no node remembers. If the known epochs are ahead
// of the clock, they are above that one too. Going further ahead would do harm:
// nodes that all lose their disks could choose lower epochs than before.
func (t *term) renew() {
	if !t.epochForgotten(renewAfter) || !t.epochs.take(toRenew) {
		return
	}
	for _, p := range t.peers {
		if p.Live() && t.now-p.Began > renewAfter {
			p.renewedFor = p.Incarnation
		}
	}
}

// epochForgotten reports whether a peer has run for longer than d that started without
// an epoch file, and for which no epoch was taken yet.
func (t *term) epochForgotten(d time.Duration) bool {
	return t.peers.any(func(p *peer) bool {
		return p.Live() && p.state.NoSavedEpoch && p.renewedFor != p.Incarnation && t.now-p.Began > d
	})
}
