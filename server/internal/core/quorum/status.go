package quorum

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// Status returns the present state, in the words of contract.Status. A position is the term and the
// index of the last entry on the disk. In sync are the members that have all committed
// entries on their disks.
func (m *Member) Status() contract.Status {
	t := &m.table
	s := contract.Status{
		ID: m.cfg.Self, Rank: m.rank, Role: m.Role().String(), Mode: m.clients.mode.String(), Position: m.position(),
		Epoch: m.epochs.known.String(), KnownEpoch: m.epochs.known.N, Active: -1, Complete: m.upToDate(), CannotPersist: m.epochs.failed || m.cannotLead(),
		Sync: len(m.peers) > 0, Stopping: m.stop.begun(), Promotions: m.roles.promotions, Handoffs: m.roles.handoffs, StepDowns: m.roles.stepDowns,
		Syncing: !m.hasTable() && m.members.known(), Compacting: t.snap != nil, Peers: []contract.PeerStatus{},
	}
	awaitsPeers := m.clients.mode == contract.Hold && m.now-m.startedAt < m.cfg.StartupTimeout
	s.Starting = awaitsPeers || m.now-m.startedAt < m.cfg.FailureTimeout
	s.Idle = m.clients.idleFor(m.now)
	if m.clients.redirected() {
		s.Active = int(m.clients.active)
	}
	if m.handoffs.underWay() {
		s.Handoff = m.handoffs.current.why
	}
	match := map[uint64]uint64{}
	l := m.liveLeader()
	switch {
	case t.serves():
		s.Active, s.Reason = int(m.cfg.Self), m.roles.whyActive
		m.engine.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) { match[id] = pr.Match })
	case l != nil:
		s.Active, s.Reason = int(l.id), "another node is active"
		behind := l.said.Applied - min(l.said.Applied, t.at)
		s.Lag, s.NoData = &behind, m.stuckSince(m.progress.appliedAt) && !m.health.failed()
	default:
		s.Reason = m.whyNoLeader()
	}
	s.RoleReason = s.Reason
	if m.health.inDoubt() {
		s.Reason, s.CannotPersist, s.Problems = whyInDoubt, false, []string{whyInDoubt}
	} else if m.health.failed() {
		s.Reason = whyCannotLead
	} else if m.removed() {
		s.Reason, s.Problems = whyRemoved, []string{whyRemoved}
	}
	if text := m.progressProblem(); text != "" {
		s.Problems = append(s.Problems, text)
	}
	if text := m.spaceProblem(); text != "" {
		s.Problems = append(s.Problems, text)
	}
	for _, p := range m.peers {
		v := contract.PeerStatus{ID: p.id, Rank: p.rank, Addr: m.Addr(p.id), Role: "unknown", Reachable: m.live(p), Incompatible: m.incompatiblePeer(p)}
		if v.Reachable {
			v.Role, v.Epoch, v.Differs = p.said.Role.String(), p.said.epoch().String(), p.differs
			v.CannotPersist, v.ShortOfSpace = p.said.Stalled, m.saysShort(p) || p.said.Volume.fillsUp(m.space.volume)
		}
		if p.said.ID != 0 {
			silent := (m.now - p.heard).Round(time.Millisecond).Seconds()
			v.SilentSeconds = &silent
		}
		v.Problem = m.membershipProblem(p)
		if at, ok := match[p.said.ID]; ok {
			lag, behind := m.engine.commit-min(m.engine.commit, at), 0.0
			if lag > 0 {
				behind = (m.now - p.upToDate).Round(time.Millisecond).Seconds()
			}
			v.LagSeconds = &behind
			v.Replicating, v.Lag = v.Reachable && !p.said.Stalled && m.members.counts(p.said.ID), &lag
			if v.Reachable && !v.Replicating {
				v.CatchesUp = true
				v.Problem = "it has a new disk, and counts for no majority until it has the log"
				if p.guest() {
					v.Problem = "it is not in --peers of the active node, and counts for no majority until it is"
				}
			}
			if v.Replicating && m.stuckSince(p.matchedAt) {
				v.NoData, v.Problem = true, "heartbeats arrive, but it acknowledges no changes: "+hintData
			}
			if v.Replicating && lag <= maxLag && !v.NoData {
				s.InSync = append(s.InSync, int(p.id))
			}
		}
		if v.Reachable && p.said.Stalled {
			v.Problem = "its disk has stalled or has lost data, so it counts for no majority: see its problems"
		}
		if text := m.failbackProblem(p); text != "" {
			s.Problems = append(s.Problems, text)
		}
		s.Peers = append(s.Peers, v)
	}
	return s
}

// membershipProblem is the problem of a peer that has a log and is no member, or "".
//
// Its advice destroys a log, so it needs proof. A standby has none, because its list of members may be empty or old. The
// active node has applied every change of the members up to its own term. But it may have been deposed without knowing
// that, and its successor may have added the peer. Such a peer has a later term.
func (m *Member) membershipProblem(p *peer) string {
	hasLog := m.live(p) && !p.said.Empty
	knowsMembers := m.table.serves() && !m.members.changing()
	isMember := m.members.isVoter(p.said.ID) || m.members.isLearner(p.said.ID)
	switch {
	case !hasLog, !knowsMembers, isMember:
		return ""
	case p.said.Term > m.engine.term:
		return "this node does not know it as a member, and its log has a later term: see its problems"
	case p.guest():
		return "it is no member, and not in --peers: stop it"
	}
	return "its log is that of a member that was replaced, or of another cluster: stop it, run stiled --discard-log, and start it again"
}

func (m *Member) position() string {
	index, err := m.storage.LastIndex()
	must(err)
	term, err := m.storage.Term(index)
	must(err)
	return fmt.Sprintf("%d/%d", term, index)
}

// whyNoLeader says why this node follows no active node.
func (m *Member) whyNoLeader() string {
	empty, incompatible := 0, false
	for _, p := range m.peers {
		if leader := nodeOf(p.said.Leader); m.live(p) && p.said.Leader != 0 && m.Addr(leader) == "" {
			return fmt.Sprintf("the active node %d is not in its --peers: add that node there, or stop that node if it is to be removed", leader)
		}
		if m.live(p) && p.said.Empty {
			empty++
		}
		incompatible = incompatible || m.incompatiblePeer(p)
	}
	switch {
	case !m.members.known():
		return m.whyNoCluster()
	case m.clients.redirected():
		return "another node is active, and sends this node no changes"
	case m.hasMajority():
		return "it is waiting for the election of an active node"
	case incompatible:
		return "it reaches no majority: a peer runs, but is incompatible"
	case empty > 0:
		return fmt.Sprintf("it reaches no majority: %d of the nodes that it reaches have no log. "+
			"If a majority of the logs is lost for good, see stiled --force-new-cluster", empty)
	}
	return "it reaches no majority"
}

// whyNoCluster says why this node neither joins a cluster nor founds one.
func (m *Member) whyNoCluster() string {
	knowsLeader := func(p *peer) bool { return m.live(p) && p.said.Leader != 0 }
	if m.detached() && slices.ContainsFunc(m.peers, knowsLeader) {
		return "it founds no new cluster, because the other nodes have an active node: to join them, run stiled --discard-log here"
	}
	for _, p := range m.peers {
		switch {
		case !m.live(p) || p.guest():
		case p.said.Peers != m.list:
			return fmt.Sprintf("the --peers of node %d differ from its own: it joins when they are equal", p.id)
		case !p.said.Empty && m.detached():
			return fmt.Sprintf("it founds a new cluster when no other node has a log, and node %d has one: "+
				"run stiled --discard-log there, or here if the old cluster still serves", p.id)
		case !p.said.Empty:
			return fmt.Sprintf("it has no log, and node %d has a log: it waits for an active node, "+
				"or after --force-new-cluster for every node of --peers", p.id)
		}
	}
	return "it is waiting for all nodes in --peers to start and form a new cluster, or for an existing cluster to add it"
}

// Engine returns the state of the consensus, for the simulator.
func (m *Member) Engine() contract.Engine {
	return contract.Engine{
		ID: m.id, Term: m.disk.hard.GetTerm(), Vote: m.disk.hard.GetVote(), Leader: m.engine.leader, Commit: m.engine.commit, Applied: m.applied,
		Voters: m.members.conf.GetVoters(), Learners: m.members.conf.GetLearners(), Changing: m.members.changing(),
		Settled: m.table.serves() && m.table.settled(), InDoubt: m.health.inDoubt(),
	}
}
