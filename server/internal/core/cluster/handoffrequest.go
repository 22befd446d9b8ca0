package cluster

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// request is the handoff that an operator has asked for.
type request struct {
	to    *peer
	until Time
}

// HandOff asks the active node to pass its role to a node, which keeps it: there is no failback from that
// node (priority-failover.md 6). It returns that node's id, or why it can't take the role.
func (m *Member) HandOff(now Time, to int) (id uint8, err error) {
	m.advanceClock(now)
	defer m.step()
	if m.term == nil {
		return 0, contract.ErrNotActive
	}
	return m.term.takeRequest(to)
}

func (t *term) takeRequest(to int) (id uint8, err error) {
	if to == int(t.cfg.Self) {
		return t.cfg.Self, nil
	}
	p := t.peers.first(t.canSucceed)
	if to != contract.AnyNode {
		p = t.peers.first(func(p *peer) bool { return int(p.id) == to })
		if p == nil {
			return 0, fmt.Errorf("there is no node with the id %d in the active node's --peers: name a node of that list", to)
		}
		if why := cmp.Or(p.ineligible(), t.lacks(p)); why != "" {
			return 0, fmt.Errorf("node %d %s", to, why)
		}
	} else if p == nil {
		return 0, errors.New(t.noSuccessor())
	}
	t.giver.request = &request{p, t.now + contract.RequestLasts}
	return p.id, nil
}

// requested is the successor that an operator has asked for, nil if there is none.
func (t *term) requested() *peer {
	if r := t.giver.request; r != nil && t.now < r.until && r.to.isEligible() {
		return r.to
	}
	return nil
}
