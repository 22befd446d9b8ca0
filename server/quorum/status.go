package quorum

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/stile-lock/stile/server/cluster"
)

// Status returns the present state, in the words of cluster.Status. A position is an entry of the
// log, and the epoch in it is the engine's term. In sync are the members that have all committed
// entries on their disks.
func (m *Member) Status() cluster.Status {
	t := &m.table
	s := cluster.Status{
		ID: m.cfg.Self, Rank: m.rank, Role: m.Role().String(), Mode: m.mode.String(), Position: fmt.Sprintf("%d/%d", m.term, t.at),
		Epoch: m.epoch.String(), KnownEpoch: m.epoch.N, Active: -1, Complete: m.upToDate(), CannotPersist: m.taking.failed,
		Sync: len(m.peers) > 0, Stopping: m.stopping, Promotions: m.promotions, Handoffs: m.handoffs, StepDowns: m.stepDowns,
		Syncing: !t.complete && len(m.conf.GetVoters()) > 0, Compacting: t.snap != nil, Peers: []cluster.PeerStatus{},
	}
	if m.idleAt != 0 {
		s.Idle = m.now - m.idleAt
	}
	if m.mode == cluster.Redirect {
		s.Active = int(m.modeAt)
	}
	if m.handoff != nil {
		s.Handoff = m.handoff.why
	}
	match := map[uint64]uint64{}
	l := m.liveLeader()
	switch {
	case t.serves():
		s.Active, s.Reason = int(m.cfg.Self), m.why
		m.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) { match[id] = pr.Match })
	case l != nil:
		s.Active, s.Reason = int(l.id), "another node is active"
		behind := l.said.Applied - min(l.said.Applied, t.at)
		s.Lag = &behind
	case len(m.conf.GetVoters()) == 0:
		s.Reason = "it waits until it reaches every node of --peers: only then can a new cluster begin"
		for _, p := range m.peers {
			switch {
			case !m.live(p):
			case !p.said.Empty && m.detached():
				s.Reason = fmt.Sprintf("it founds a new cluster when no other node has a log, and node %d has one: "+
					"run stiled --discard-log there, or here if the old cluster still serves", p.id)
			case !p.said.Empty:
				s.Reason = fmt.Sprintf("it has no log, and no active node sends it one; node %d has a log, so no new cluster begins", p.id)
			case p.said.Peers != m.list:
				s.Reason = fmt.Sprintf("the --peers of node %d differ from its own: a new cluster begins when all are equal", p.id)
			}
		}
	case m.mode == cluster.Redirect:
		s.Reason = "another node is active, and sends this node no changes"
	case !m.majority(m.live):
		s.Reason = "it reaches no majority"
		empty := 0
		for _, p := range m.peers {
			if m.live(p) && p.said.Empty {
				empty++
			}
		}
		if empty > 0 {
			s.Reason += fmt.Sprintf(": %d of the nodes that it reaches have no log. If a majority of the logs is lost for good, "+
				"stop this node and run stiled --force-new-cluster", empty)
		}
	default:
		s.Reason = "it waits for the election of an active node"
	}
	s.RoleReason = s.Reason
	for _, p := range m.peers {
		v := cluster.PeerStatus{ID: p.id, Rank: p.rank, Addr: m.Addr(p.id), Role: "unknown", Reachable: m.live(p), Problem: p.problem}
		if v.Reachable {
			v.Role, v.Epoch, v.Differs = p.said.Role.String(), p.said.epoch().String(), p.differs
		}
		if p.said.ID != 0 {
			silent := (m.now - p.heard).Round(time.Millisecond).Seconds()
			v.SilentSeconds = &silent
		}
		if v.Reachable && !p.said.Empty && s.Active >= 0 && m.leader != 0 && !slices.Contains(m.conf.GetVoters(), p.said.ID) && !slices.Contains(m.conf.GetLearners(), p.said.ID) {
			v.Problem = "its log is that of a member that was replaced, or of another cluster: stop it, run stiled --discard-log, and start it again"
		}
		if at, ok := match[p.said.ID]; ok {
			lag, behind := m.commit-min(m.commit, at), 0.0
			if lag > 0 {
				behind = (m.now - p.upToDate).Round(time.Millisecond).Seconds()
			}
			v.LagSeconds = &behind
			v.Replicating, v.Lag = v.Reachable && m.counts(p.said.ID), &lag
			if v.Reachable && !v.Replicating {
				v.Problem = "it has a new disk, and counts for no majority until it has the log"
			}
			if v.Replicating && lag <= maxLag {
				s.InSync = append(s.InSync, int(p.id))
			}
		}
		s.Peers = append(s.Peers, v)
	}
	return s
}

// counts reports whether the member can take part in any majority. During a change of the
// configuration none can be sure to: the members before and after it must both agree.
func (m *Member) counts(id uint64) bool {
	return slices.Contains(m.conf.GetVoters(), id) && len(m.conf.GetVotersOutgoing()) == 0
}
