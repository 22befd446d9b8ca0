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
	switch {
	case m.role != contract.Active:
		return 0, contract.ErrNotActive
	case to == int(m.cfg.Self):
		return m.cfg.Self, nil
	}
	p := m.best(m.closeBehind)
	if to != contract.AnyNode {
		if to < 0 || to > contract.MaxID || m.byID[to] == nil {
			return 0, fmt.Errorf("there is no node with the id %d in the active node's --peers: name a node of that list", to)
		}
		p = m.byID[to]
		if why := cmp.Or(m.ineligible(p), m.lacks(p)); why != "" {
			return 0, fmt.Errorf("node %d %s", to, why)
		}
	} else if p == nil {
		return 0, errors.New(m.noSuccessor())
	}
	m.handoffs.request = &request{p, m.now + contract.RequestLasts}
	return p.id, nil
}

// requested is the successor that an operator has asked for, nil if there is none.
func (m *Member) requested() *peer {
	if r := m.handoffs.request; r != nil && m.now < r.until && m.ineligible(r.to) == "" {
		return r.to
	}
	return nil
}
