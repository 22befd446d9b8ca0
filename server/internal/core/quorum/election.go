package quorum

import (
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// electionStep is how much longer a node waits before it becomes a candidate than the next
// one above it in the list. That one has been elected by then, if it can be.
const electionStep = 30 * time.Millisecond

// campaignTimer says when a node without a leader becomes a candidate. Nodes take turns in the order of the
// list, so that the first one wins. Raft is safe whenever they begin: the timer decides only who is elected, and how soon.
type campaignTimer struct {
	leaderlessAt Time // since when no leader is known; 0: one is
	at           Time // of the next campaign; 0: the node could not win one
	backoff      int  // how often the time between two campaigns has doubled
	quietUntil   Time // the successor of a handoff is being elected until then
}

func (c *campaignTimer) leaderless() bool { return c.leaderlessAt != 0 }

// leaderLost sets the timer to the node's turn, unless it had no leader before.
func (c *campaignTimer) leaderLost(now, turn Time) {
	if !c.leaderless() {
		c.leaderlessAt = now
		c.at = now + turn
	}
}

func (c *campaignTimer) leaderFound() {
	c.leaderlessAt = 0
	c.quietUntil = 0
	c.backoff = 0
}

// suspend stops the timer while the node could not win.
func (c *campaignTimer) suspend() { c.at, c.backoff = 0, 0 }

// resume returns the time of the next campaign. After suspend and after keepQuiet the node waits for its turn again.
func (c *campaignTimer) resume(now, turn Time) Time {
	if c.at == 0 {
		c.at = now + turn
	}
	return max(c.at, c.quietUntil+turn)
}

// keepQuiet allows no campaign before that time.
func (c *campaignTimer) keepQuiet(until Time) { c.quietUntil = max(c.quietUntil, until) }

// bringForward has the next campaign begin by that time.
func (c *campaignTimer) bringForward(to Time) { c.at = min(c.at, to) }

// skipOneTurn takes the turn of one node off the wait for the first campaign.
func (c *campaignTimer) skipOneTurn(now Time) {
	if c.backoff == 0 && c.at > now {
		c.at -= electionStep
	}
}

// postpone gives the election under way time to end. That time doubles with each attempt, up to about the
// limit: a vote takes longer with slow disks or distant nodes.
func (c *campaignTimer) postpone(now, round, turn, limit Time) (next Time) {
	// Without the turn, two nodes that began at the same time would do so for ever.
	c.at = now + (round+turn)<<c.backoff
	if round<<c.backoff < limit {
		c.backoff++
	}
	return c.at
}

// receive passes a message to the engine.
func (m *Member) receive(p *peer, msg *pb.Message) {
	if msg.GetTo() != m.id || nodeOf(msg.GetFrom()) != p.id {
		return // for an earlier identity of this node
	}
	if m.health.failed() {
		return // see watchDisk
	}
	switch msg.GetType() {
	case pb.MsgVoteResp:
		// Votes count only when this node's own is synced. Else the others could elect it: with a
		// hung disk it could never serve, and after a crash it could lead the same term again.
		if !m.disk.idle() {
			m.disk.add(&pb.Message{Responses: []*pb.Message{msg}})
			return
		}
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap:
		// Only these are signs of a leader.
		if msg.GetTerm() >= m.engine.term {
			m.leaderHeard = m.now
		}
		if msg.GetType() == pb.MsgHeartbeat && !m.checkLog(msg) {
			return
		}
	case pb.MsgAppResp, pb.MsgHeartbeatResp:
		if msg.GetTerm() == m.engine.term {
			p.acked = m.now
			if msg.GetType() == pb.MsgAppResp {
				m.noteAcknowledged(p, msg)
			}
			if msg.GetType() == pb.MsgAppResp && msg.GetIndex() >= m.engine.commit {
				p.upToDate = m.now
			}
		}
	case pb.MsgTimeoutNow:
		m.campaign.keepQuiet(m.now + handoffTimeout)
	case pb.MsgPreVote, pb.MsgVote:
		handoff := len(msg.GetContext()) > 0 // then the candidate has the whole log
		if !handoff && m.awaitsLogCheck() {
			return
		}
		// The engine refuses to vote while it has a leader. So look again if that one is there:
		// the candidate may have noticed its end first. And a leader that asks for votes is none.
		if l := m.peerOf(m.engine.leader); l == p || l != nil && l.ended {
			m.forgetLeader()
		}
		if msg.GetType() == pb.MsgVote && msg.GetTerm() > m.engine.term {
			m.postponeCampaign() // a majority is about to elect the sender
			if handoff {
				m.campaign.keepQuiet(m.now + handoffTimeout)
			}
		}
	}
	_ = m.engine.Step(msg) // an error says that the message is outdated
}

func (m *Member) forgetLeader() {
	if m.engine.forgetLeader() {
		m.noLeader()
	}
}

func (m *Member) noLeader() { m.campaign.leaderLost(m.now, m.turn()) }

// turn is how long this node leaves the election to the live nodes above it in the list.
func (m *Member) turn() (wait Time) {
	for _, p := range m.peers {
		if p.rank < m.rank && m.live(p) {
			wait += electionStep
		}
	}
	if m.standsAside() {
		wait += m.cfg.FailureTimeout // it is better than no active node
	}
	return wait
}

// allTurns is the time in which each node of the list has had its turn.
func (m *Member) allTurns() Time { return Time(len(m.cfg.Peers)) * electionStep }

// postponeCampaign gives the election under way time to end, and returns the time of the next one.
func (m *Member) postponeCampaign() Time {
	return m.campaign.postpone(m.now, m.allTurns(), m.turn(), m.cfg.FailureTimeout)
}

// refusedVote ends the turn of a candidate whose log is older than this node's.
func (m *Member) refusedVote(p *peer) {
	if m.engine.leader == 0 && p.rank < m.rank {
		m.campaign.skipOneTurn(m.now)
	}
}

// majority reports whether f is true for a majority of the members, this one included.
func (m *Member) majority(f func(p *peer) bool) bool { return m.majorityWith(true, f) }

// majorityWith is majority if self is true. Otherwise this member does not count.
func (m *Member) majorityWith(self bool, f func(p *peer) bool) bool {
	most := func(voters []uint64) bool {
		count := 0
		for _, id := range voters {
			if p := m.peerOf(id); id == m.id && self || p != nil && f(p) {
				count++
			}
		}
		return len(voters) == 0 || count > len(voters)/2
	}
	return m.members.known() && most(m.members.conf.GetVoters()) && most(m.members.conf.GetVotersOutgoing())
}

// elect drives the engine's elections. Only a leader gets its ticks, so it never begins one by
// itself, and chance decides nothing.
func (m *Member) elect() {
	switch {
	case m.engine.leads():
		m.checkLeadership()
		return
	case m.engine.leader != 0:
		l := m.peerOf(m.engine.leader)
		lost := l != nil && l.said.Lost >= m.engine.term
		if l != nil && !l.gone && !lost && m.now-m.leaderHeard < m.cfg.FailureTimeout {
			return
		}
		m.forgetLeader()
		if lost {
			// It may have handed the role off: its successor needs a moment to be elected.
			m.campaign.keepQuiet(m.now + m.allTurns())
		}
	}
	if !m.campaign.leaderless() {
		m.noLeader()
	}
	leavesCluster := m.stop.begun() && len(m.peers) > 0
	if !m.hasMajority() || m.cannotLead() || leavesCluster {
		m.campaign.suspend()
		return
	}
	if !m.disk.idle() {
		// Its own vote would have to wait anyway. And a founder that lost power now would
		// leave nodes that are no longer empty, while none knows the members.
		return
	}
	if at := m.campaign.resume(m.now, m.turn()); m.now < at {
		m.wake(at)
		return
	}
	if m.readsBack() && len(m.peers) > 0 && m.now-m.campaign.leaderlessAt < m.cfg.FailureTimeout {
		return // a node that has the table could serve at once
	}
	if m.now-m.startedAt < m.cfg.StartupTimeout && !m.allHeard() {
		return // a node of higher priority may be about to start
	}
	if m.awaitsLogCheck() {
		return
	}
	m.wake(m.postponeCampaign())
	_ = m.engine.Campaign()
}

// allHeard reports whether there is a connection to each node of higher priority, or its process
// does not run.
func (m *Member) allHeard() bool {
	for _, p := range m.peers {
		if p.rank < m.rank && !p.gone && !m.live(p) {
			return false
		}
	}
	return true
}

// changed takes the new role in the engine.
func (m *Member) changed(s raft.SoftState) {
	elected, deposed := m.engine.noteRole(s, m.now)
	switch {
	case s.Lead == 0:
		m.noLeader()
	default:
		if s.Lead != m.id {
			m.leaderHeard = m.now
		}
		m.campaign.leaderFound()
	}
	switch {
	case elected:
		m.roles.elected()
		m.handoffs.elected(m.now)
		for _, p := range m.peers {
			p.acked, p.upToDate = m.now, m.now
			p.match = 0
			m.restartFailback(p)
		}
	case deposed:
		m.stepDown()
	}
}

// liveLeader is the other node that this one follows, nil if there is none or no connection with it.
func (m *Member) liveLeader() *peer {
	if l := m.peerOf(m.engine.leader); l != nil && m.live(l) {
		return l
	}
	return nil
}

func (m *Member) reachesLeader() bool { return m.engine.leader == m.id || m.liveLeader() != nil }

// silence is for how long no active node with a majority was heard: clients could not renew leases.
func (m *Member) silence() time.Duration { return m.now - m.leaderHeard }
