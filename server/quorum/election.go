package quorum

import (
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// electionStep is how much longer a node waits before it becomes a candidate than the next
// one above it in the list. That one has been elected by then, if it can be.
const electionStep = 30 * time.Millisecond

// receive passes a message to the engine.
func (m *Member) receive(p *peer, msg *pb.Message) {
	if msg.GetTo() != m.id || nodeOf(msg.GetFrom()) != p.id {
		return // for an earlier identity of this node
	}
	if m.stalled {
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
		if msg.GetTerm() >= m.term {
			m.leaderHeard = m.now
		}
		if msg.GetType() == pb.MsgHeartbeat && !m.checkLog(msg) {
			return
		}
	case pb.MsgAppResp, pb.MsgHeartbeatResp:
		if msg.GetTerm() == m.term {
			p.acked = m.now
			if msg.GetType() == pb.MsgAppResp {
				m.noteAcknowledged(p, msg)
			}
			if msg.GetType() == pb.MsgAppResp && msg.GetIndex() >= m.commit {
				p.upToDate = m.now
			}
		}
	case pb.MsgTimeoutNow:
		m.quietUntil = m.now + handoffTimeout
	case pb.MsgPreVote, pb.MsgVote:
		handoff := len(msg.GetContext()) > 0 // then the candidate has the whole log
		if !handoff && m.awaitsLogCheck() {
			return
		}
		// The engine refuses to vote while it has a leader. So look again if that one is there:
		// the candidate may have noticed its end first. And a leader that asks for votes is none.
		if l := m.peerOf(m.leader); l == p || l != nil && l.ended {
			m.forgetLeader()
		}
		if msg.GetType() == pb.MsgVote && msg.GetTerm() > m.term {
			m.postponeCampaign() // a majority is about to elect the sender
			if handoff {
				m.quietUntil = m.now + handoffTimeout
			}
		}
	}
	_ = m.raft.Step(msg) // an error says that the message is outdated
}

func (m *Member) forgetLeader() {
	if m.state == raft.StateFollower && m.leader != 0 {
		_ = m.raft.ForgetLeader()
		m.noLeader()
	}
}

func (m *Member) noLeader() {
	m.leader = 0
	if m.leaderlessAt == 0 {
		m.leaderlessAt = m.now
		m.campaignAt = m.now + m.turn()
	}
}

// turn is how long this node leaves the election to the live nodes above it in the list.
func (m *Member) turn() (wait Time) {
	for _, p := range m.peers {
		if p.rank < m.rank && m.live(p) {
			wait += electionStep
		}
	}
	if m.space.short {
		wait += Time(len(m.cfg.Peers)) * electionStep // after all that have room
	}
	if m.standsAside() {
		wait += m.cfg.FailureTimeout // it is better than no active node
	}
	return wait
}

// postponeCampaign gives the election under way time to end. That time doubles with each attempt, up to
// about the failure timeout: a vote takes longer with slow disks or distant nodes.
func (m *Member) postponeCampaign() {
	round := Time(len(m.cfg.Peers)) * electionStep
	// Without the turn, two nodes that began at the same time would do so for ever.
	m.campaignAt = m.now + (round+m.turn())<<m.backoff
	if round<<m.backoff < m.cfg.FailureTimeout {
		m.backoff++
	}
}

// refusedVote ends the turn of a candidate whose log is older than this node's.
func (m *Member) refusedVote(p *peer) {
	if m.leader == 0 && p.rank < m.rank && m.backoff == 0 && m.campaignAt > m.now {
		m.campaignAt -= electionStep
	}
}

// majority reports whether f is true for a majority of the members, this one included.
func (m *Member) majority(f func(p *peer) bool) bool {
	most := func(voters []uint64) bool {
		count := 0
		for _, id := range voters {
			if p := m.peerOf(id); id == m.id || p != nil && f(p) {
				count++
			}
		}
		return len(voters) == 0 || count > len(voters)/2
	}
	return len(m.conf.GetVoters()) > 0 && most(m.conf.GetVoters()) && most(m.conf.GetVotersOutgoing())
}

// elect drives the engine's elections. Only a leader gets its ticks, so it never begins one by
// itself, and chance decides nothing.
func (m *Member) elect() {
	switch {
	case m.state == raft.StateLeader:
		m.checkLeadership()
		return
	case m.leader != 0:
		l := m.peerOf(m.leader)
		lost := l != nil && l.said.Lost >= m.term
		if l != nil && !l.gone && !lost && m.now-m.leaderHeard < m.cfg.FailureTimeout {
			return
		}
		m.forgetLeader()
		if lost {
			// It may have handed the role off: its successor needs a moment to be elected.
			m.quietUntil = max(m.quietUntil, m.now+Time(len(m.cfg.Peers))*electionStep)
		}
	}
	if m.leaderlessAt == 0 {
		m.noLeader()
	}
	if !m.hasMajority() || m.cannotLead() || m.stop.begun() && len(m.peers) > 0 {
		m.campaignAt, m.backoff = 0, 0
		return
	}
	if !m.disk.idle() {
		// Its own vote would have to wait anyway. And a founder that lost power now would
		// leave nodes that are no longer empty, while none knows the members.
		return
	}
	if m.campaignAt == 0 {
		m.campaignAt = m.now + m.turn()
	}
	if at := max(m.campaignAt, m.quietUntil); m.now < at {
		m.wake(at)
		return
	}
	if m.readsBack() && len(m.peers) > 0 && m.now-m.leaderlessAt < m.cfg.FailureTimeout {
		return // a node that has the table could serve at once
	}
	if m.now-m.startedAt < m.cfg.StartupTimeout && !m.allHeard() {
		return // a node of higher priority may be about to start
	}
	if m.awaitsLogCheck() {
		return
	}
	m.postponeCampaign()
	m.wake(m.campaignAt)
	_ = m.raft.Campaign()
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
	led := m.state == raft.StateLeader
	m.state, m.leader = s.RaftState, s.Lead
	switch {
	case s.Lead == 0:
		m.noLeader()
	default:
		if s.Lead != m.id {
			m.leaderHeard = m.now
		}
		m.leaderlessAt, m.quietUntil, m.backoff = 0, 0, 0
	}
	switch leads := s.RaftState == raft.StateLeader; {
	case leads && !led:
		m.tickedAt, m.ledTerm = m.now, m.term
		m.roles.elected()
		m.handoffs.elected(m.now)
		for _, p := range m.peers {
			p.acked, p.upToDate, p.match = m.now, m.now, 0
			p.failback = failback{tries: p.failback.tries, tryAfter: p.failback.tryAfter, pace: pace{entry: m.commit}}
		}
	case led && !leads:
		m.lostTerm = m.ledTerm
		m.stepDown()
	}
}

// liveLeader is the other node that this one follows, nil if there is none or no connection with it.
func (m *Member) liveLeader() *peer {
	if l := m.peerOf(m.leader); l != nil && m.live(l) {
		return l
	}
	return nil
}

func (m *Member) reachesLeader() bool { return m.leader == m.id || m.liveLeader() != nil }

// silence is for how long no active node with a majority was heard: clients could not renew leases.
func (m *Member) silence() time.Duration { return m.now - m.leaderHeard }
