package quorum

import (
	"fmt"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// Clients wait during a handoff, and for half a second if it fails. So the active node gives up its role unasked
// only to a standby that keeps up, and ever more rarely to one that has failed to take it (quorum.md 1).
//
// These rules decide only when a handoff begins, so a wrong measurement costs time and never a lock. The handoff is an
// election of Raft, in which a majority votes only for a log that has every committed change.

const (
	// maxLateness is how long after the commit a successor may confirm a change. The time of this node's own write is added.
	maxLateness = handoffTimeout / 2

	// keepUpFor is the end of the failback delay, in which no change may be later than that.
	keepUpFor = time.Second

	// maxFailbackPause limits the time between two attempts, which doubles from the failure timeout on.
	maxFailbackPause = time.Minute
)

// pace is how soon a standby confirms changes. The leader times one committed entry after the other.
type pace struct {
	entry uint64        // the last one that was timed, or passed over
	since Time          // of its commit; 0: it is confirmed
	late  time.Duration // the last result
	timed bool          // there is one
}

// failback is what a node knows of a peer that could get the role unasked.
type failback struct {
	pace        pace
	readySince  Time // 0: it could not take the role now
	inTimeSince Time // it keeps up; 0: it does not, or that is unknown
	behindSince Time // it could, but does not keep up; 0: that is not so

	tries    int // since it was last active
	tryAfter Time

	// lost counts how often it has failed soon after it got the role. Each time costs an election, in which clients wait.
	lost contract.Backoff
}

// measurePace takes what the peer has confirmed by now. It counts from the commit and not from the proposal, so a
// cluster whose disks are all slow still has its failback.
func (m *Member) measurePace(p *peer) {
	pace := &p.failback.pace
	if pace.since == 0 && m.engine.commit > pace.entry {
		pace.entry, pace.since = m.engine.commit, m.now
	}
	if pace.since != 0 && p.match >= pace.entry {
		pace.late, pace.timed = m.now-pace.since, true
		pace.entry, pace.since = p.match, 0
	}
}

// lateness is how long after its commit the peer confirms a change.
func (m *Member) lateness(p *peer) time.Duration {
	pace := &p.failback.pace
	if pace.since == 0 {
		return pace.late
	}
	return max(pace.late, m.now-pace.since)
}

// behind reports whether a handoff to the peer would keep clients waiting for long.
func (m *Member) behind(p *peer) bool { return m.lateness(p) > maxLateness+m.writeTime() }

// failbackDelay is for how long the peer must be ready to get the role unasked. It is negative if the peer never does.
func (m *Member) failbackDelay(p *peer) time.Duration {
	switch {
	case !m.members.isVoter(p.said.ID):
		return -1 // it gets no changes or no vote, so its pace says nothing about its disk
	case m.saysShort(p):
		return -1 // it would pass the role on, so the role would never rest
	case m.ShortOfSpace():
		return 0 // this node goes on granting while a majority has room, and a handoff costs less than its end
	case p.rank > m.rank || m.handoffs.chosen:
		return -1
	case m.cfg.FailbackDelay < 0:
		return -1
	}
	return contract.Doubled(m.cfg.FailbackDelay, p.failback.lost.Failures(m.now))
}

// watchStandbys notes since when the standbys could take the role unasked.
func (m *Member) watchStandbys() {
	for _, p := range m.peers {
		f := &p.failback
		if !m.live(p) {
			f.pace = pace{entry: m.engine.commit}
		}
		m.measurePace(p)
		wanted := m.failbackDelay(p) >= 0
		f.readySince = m.holdsSince(f.readySince, wanted && m.eligible(p))
		f.inTimeSince = m.holdsSince(f.inTimeSince, f.pace.timed && !m.behind(p))
		f.behindSince = m.holdsSince(f.behindSince, wanted && p.said.Eligible && m.behind(p))
	}
}

// holdsSince returns when a state has begun, or 0 if it does not hold. before is the last result.
func (m *Member) holdsSince(before Time, holds bool) Time {
	switch {
	case !holds:
		return 0
	case before == 0:
		return m.now
	}
	return before
}

// awaitsFailback reports whether a standby is to get the role once it keeps up. Only changes can show that.
func (m *Member) awaitsFailback() bool {
	for _, p := range m.peers {
		if m.failbackDelay(p) >= 0 && m.live(p) && p.said.Eligible && m.members.counts(p.said.ID) {
			return true
		}
	}
	return false
}

// failbackDue reports whether the peer is to get the role now. Only the end of the delay demands a steady pace: else a
// long delay would need a disk without any hiccup, and the role would never return.
func (m *Member) failbackDue(p *peer) bool {
	f := &p.failback
	delay := m.failbackDelay(p)
	ready := f.readySince != 0 && m.now-f.readySince >= delay
	keepsUp := f.inTimeSince != 0 && m.now-f.inTimeSince >= min(delay, keepUpFor)
	return ready && keepsUp && m.now >= f.tryAfter
}

// postponeFailback puts off the next attempt, unless the peer becomes active. It is called when an attempt begins, so
// the pause follows every kind of failure, and clients are served between two attempts.
func (m *Member) postponeFailback(p *peer) {
	f := &p.failback
	pause := min(m.cfg.FailureTimeout<<min(f.tries, 16), max(maxFailbackPause, m.cfg.FailureTimeout))
	f.tries++
	f.lost.BeginTrial(m.now)
	f.tryAfter = m.now + handoffTimeout + pause
}

// restartFailback is called when this node is elected. A peer that hands the role off, as at a stop, has just been heard.
// A peer that was not has failed.
func (m *Member) restartFailback(p *peer) {
	f := &p.failback
	silent := !m.live(p) || m.now-p.heard > m.cfg.Heartbeat*5/2
	f.lost.EndTrial(m.now, silent)
	*f = failback{tries: f.tries, tryAfter: f.tryAfter, lost: f.lost, pace: pace{entry: m.engine.commit}}
}

// failbackProblem says why the peer does not get the role, if an operator should know.
func (m *Member) failbackProblem(p *peer) string {
	const hint = "check its disk and its network"
	f := &p.failback
	switch {
	case !m.table.serves() || m.failbackDelay(p) < 0:
		return ""
	case f.lost.Failures(m.now) >= contract.ReportedFailures:
		return contract.FailbackProblem(p.id, f.lost.Failures(m.now), m.failbackDelay(p))
	case !m.live(p):
		return ""
	case f.behindSince != 0 && m.stuckSince(f.behindSince):
		return fmt.Sprintf("node %d does not get the active role, because it confirms changes %.1f s late: %s", p.id, m.lateness(p).Seconds(), hint)
	case f.tries > 2:
		return fmt.Sprintf("node %d has failed to take the active role %d times: %s", p.id, f.tries-1, hint)
	}
	return ""
}
