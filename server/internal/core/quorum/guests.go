package quorum

import (
	"slices"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// A guest is a node that lists this one, and that this one does not list: it is being added or removed
// (quorum.md 4). One that is added gets the log as a learner, and becomes a member when the active node
// lists it. One that is removed counts for majorities until the active node makes it a learner. So the lists
// can change one node at a time, without an outage.

// admitGuest returns a new peer for a node that has connected with the list, nil if it can't be a guest.
func (m *Member) admitGuest(id uint8, list string) *peer {
	theirs, err := contract.Parse(list)
	takesGuests := len(m.cfg.Peers) != 1
	if err != nil || !takesGuests || id == m.cfg.Self || contract.Compatible(m.cfg.Peers, theirs) != nil {
		return nil
	}
	i, listsItself := theirs.Index(id)
	if _, listsThis := theirs.Index(m.cfg.Self); !listsItself || !listsThis {
		return nil
	}
	p := &peer{id: id, rank: len(m.cfg.Peers) + int(id), guestAddr: theirs[i].Addr, dialAt: m.now, heard: m.now}
	m.peers, m.byNode[id] = append(m.peers, p), p
	slices.SortFunc(m.peers, func(a, b *peer) int { return a.rank - b.rank })
	return p
}

func (p *peer) guest() bool { return p.guestAddr != "" }

// forgetGuests forgets the guests that are silent and no members.
func (m *Member) forgetGuests() {
	m.peers = slices.DeleteFunc(m.peers, func(p *peer) bool {
		if !p.guest() || m.now-p.heard < 2*m.cfg.FailureTimeout || slices.Contains(nodesOf(m.members.conf), p.id) {
			return false
		}
		m.cut(p)
		m.byNode[p.id] = nil
		return true
	})
}

// awaitsListing reports whether the identity is that of a guest that waits to be listed.
func (m *Member) awaitsListing(id uint64) bool {
	p := m.peerOf(id)
	return p != nil && m.live(p) && m.members.isLearner(id)
}

// isGuest reports whether this node is a learner that the active node does not list.
func (m *Member) isGuest() bool {
	l := m.liveLeader()
	if l == nil || l.said.Peers == m.list || !m.members.isLearner(m.id) {
		return false
	}
	theirs, _ := contract.Parse(l.said.Peers) // LinkUp has checked it
	_, listed := theirs.Index(m.cfg.Self)
	return !listed
}
