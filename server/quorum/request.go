package quorum

import (
	"errors"
	"fmt"

	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/internal/versions"
)

// wish is an operator's request for a handoff, at both of its ends.
type wish struct {
	to    *peer
	until Time

	offeredUntil Time // this node is the successor, if it is elected by then
	keeps        bool // it has got the role in that way
}

// HandOff asks the active node to pass its role to a node, which keeps it; see contract.Member.HandOff.
func (m *Member) HandOff(now Time, to int) (id uint8, err error) {
	m.pass(now)
	defer m.step()
	switch {
	case !m.table.serves():
		return 0, contract.ErrNotActive
	case to == int(m.cfg.Self):
		return m.cfg.Self, nil
	case m.version < versions.Agreed:
		return 0, contract.ErrOldCluster
	}
	const needs = "a successor must be a member, have the lock table and a working disk with room, and reach a majority"
	err = fmt.Errorf("there is no node with the id %d in the active node's --peers: name a node of that list", to)
	if to == contract.AnyNode {
		err = errors.New("no other node can take the role: " + needs)
	}
	p := m.best(func(p *peer) bool {
		return (to == contract.AnyNode || to == int(p.id)) && m.counts(p.said.ID) && m.eligible(p)
	})
	if p != nil {
		m.request.to, m.request.until = p, m.now+contract.RequestLasts
		return p.id, nil
	}
	for _, p := range m.peers {
		switch {
		case to != int(p.id):
		case !m.live(p):
			err = fmt.Errorf("node %d is unreachable", to)
		default:
			err = fmt.Errorf("node %d can't take the role: %s", to, needs)
		}
	}
	return 0, err
}

// requested is the successor that an operator has asked for, nil if there is none.
func (m *Member) requested() *peer {
	if r := &m.request; m.now < r.until && m.eligible(r.to) {
		return r.to
	}
	return nil
}
